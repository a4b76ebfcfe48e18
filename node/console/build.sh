#!/usr/bin/env bash
# Formats the console's sources and rebuilds dist/, which is committed and which the node embeds.
source "$(dirname "${BASH_SOURCE[0]}")/tools.sh"

biome check --write --linter-enabled=false .
bundle dist
