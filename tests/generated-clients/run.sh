#!/usr/bin/env bash
# Generates a client from a node's OpenAPI document, compiles a program with it, and runs that program against the node.
# Only the program writes to the standard output. GeneratedClientTests has the text that it must print.
#
#   tests/generated-clients/run.sh Kiota|NSwag|openapi-typescript URL
#
# The script restores the packages from NuGet. "tests/deps.sh long" installs those from npm.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")"
export DOTNET_NOLOGO=1 DOTNET_CLI_TELEMETRY_OPTOUT=1 KIOTA_CLI_TELEMETRY_OPTOUT=true KIOTA_OFFLINE_ENABLED=true

readonly generator=$1 url=$2
readonly artifacts=$PWD/../../artifacts
readonly folder=$artifacts/generated-clients/$generator

run_csharp() {
  dotnet build GeneratedClient --verbosity quiet --disable-build-servers --property:RestoreLockedMode=true \
    --property:Generator="$generator" >&2
  "$artifacts/bin/GeneratedClient/release/GeneratedClient" "$url"
}

run_typescript() {
  cp program.ts "$folder"
  cd "$folder"
  tsc --strict --skipLibCheck --target es2022 --module nodenext program.ts >&2
  node program.js "$url"
}

rm -rf "$folder"
mkdir -p "$folder"
curl --silent --show-error --fail --output "$folder/openapi.json" "$url/openapi/v1.json"
case $generator in
  Kiota)
    dotnet tool restore >&2
    dotnet kiota generate --language CSharp --openapi "$folder/openapi.json" --namespace-name Generated --output "$folder" >&2
    run_csharp
    ;;
  NSwag)
    dotnet tool restore >&2
    dotnet nswag openapi2csclient /Input:"$folder/openapi.json" /Namespace:Generated /GenerateOptionalParameters:true \
      /Output:"$folder/Client.cs" >&2
    run_csharp
    ;;
  openapi-typescript)
    PATH=$artifacts/generated-clients/node_modules/.bin:$PATH
    openapi-typescript "$folder/openapi.json" --output "$folder/api.ts" >&2
    run_typescript
    ;;
  *) echo "there is no generator '$generator'; choose Kiota, NSwag or openapi-typescript" >&2; exit 2 ;;
esac
