#!/usr/bin/env bash
# Unpacks packages of Debian 12 for any processor, also on Ubuntu. It needs no root, and installs nothing.
#
#   build/debian-packages.sh amd64|arm64 DIRECTORY PACKAGE...     unpacks them in DIRECTORY/debian, and leaves their files in DIRECTORY/apt
#
#   DEBIAN_MIRROR=URL      has debian/ and debian-security/
set -euo pipefail

readonly architecture=$1 work=$2
readonly debian=bookworm mirror=${DEBIAN_MIRROR:-http://deb.debian.org} keyring=/usr/share/keyrings/debian-archive-keyring.gpg

fail() { echo "build/debian-packages.sh: $1" >&2; exit 2; }

command -v apt-get >/dev/null || fail "apt-get is missing: this works on Debian or Ubuntu"
[ -f "$keyring" ] || fail "$keyring is missing: install debian-archive-keyring"

# Apt gets lists and settings of its own, so it runs none of the system's hooks and changes nothing there.
mkdir -p "$work"/apt/{lists/partial,etc/apt.conf.d,etc/preferences.d} "$work/debian"
cat >"$work/apt/etc/sources.list" <<END
deb [signed-by=$keyring] $mirror/debian $debian main
deb [signed-by=$keyring] $mirror/debian-security $debian-security main
END
cat >"$work/apt/apt.conf" <<END
Dir { Etc "$work/apt/etc"; Cache "$work/apt"; State "$work/apt"; State::Status "/dev/null"; };
APT { Architecture "$architecture"; Architectures "$architecture"; Sandbox::User "$(id -un)"; Update::Error-Mode "any"; };
Acquire::Languages "none";
$(apt-config dump | grep -E '^Acquire::(https?::|Check-)' || true)
END
(cd "$work/apt" && export APT_CONFIG=$PWD/apt.conf && apt-get --quiet=2 update && apt-get --quiet=2 download "${@:3}")
for package in "$work"/apt/*.deb; do dpkg-deb --extract "$package" "$work/debian"; done
