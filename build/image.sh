#!/usr/bin/env bash
# Makes the container image from a release archive and Debian's libraries. It pulls no image, and needs no root.
#
#   build/image.sh [linux-x64|linux-arm64]...     this machine's platform, or those named
#
# The tags are raftkv:VERSION-amd64 and raftkv:VERSION-arm64. The image for this machine's processor is also raftkv:VERSION.
# The variant for kubeadm is localhost/raftkv/etcd:3.6.0-raftkv.VERSION, with the same suffixes. kubeadm reads etcd's version from the tag.
#
#   ENGINE=podman|docker   what builds and keeps the image. The default is podman if it is installed
#   ARCHIVES=DIR           takes the archives from there. Without it, build/dist.sh makes them first
#   DEBIAN_MIRROR=URL      has debian/ and debian-security/
set -euo pipefail
shopt -s inherit_errexit
cd "$(dirname "${BASH_SOURCE[0]}")/.."
umask 022

readonly packages=(libc6 libgcc-s1 gcc-12-base libssl3 ca-certificates base-files)
readonly libraries='ld-linux-.*|lib(c|m|dl|rt|pthread|gcc_s|ssl|crypto)\.so\..*'
readonly user=10001
# A new volume gets the owner and mode of its mount point. deploy/compose writes certificates to those below certs/.
readonly directories_of_the_user=(var/lib/raftkv etc/raftkv/tls certs certs/{n1,n2,n3,root,prometheus})

fail() { echo "build/image.sh: $1" >&2; exit 2; }

# The libraries, the CAs that S3 and OIDC are checked against, and their licences. Scanners for known flaws read status.d and os-release.
assemble_system() {
  local root=$work/system package
  mkdir -p "$root"/{etc/ssl/certs,usr/lib/ssl,var/lib/dpkg/status.d}
  (
    cd "$work/debian"
    find . -regextype posix-extended -regex ".*/($libraries)" ! -name '*.py' -exec cp --no-dereference --parents --target-directory "$root" {} +
    cp --dereference --recursive --parents --target-directory "$root" usr/share/doc/*/copyright usr/share/common-licenses etc/{os-release,debian_version}
    awk 1 usr/share/ca-certificates/mozilla/*.crt >"$root/etc/ssl/certs/ca-certificates.crt"
  )
  ln -s /etc/ssl/certs/ca-certificates.crt "$root/usr/lib/ssl/cert.pem"
  for package in "$work"/apt/*.deb; do
    dpkg-deb --field "$package" >"$root/var/lib/dpkg/status.d/$(dpkg-deb --field "$package" Package)"
  done
  echo "raftkv:x:$user:$user::/nonexistent:/usr/sbin/nologin" >"$root/etc/passwd"
  echo "raftkv:x:$user:" >"$root/etc/group"
  echo 'hosts: files dns' >"$root/etc/nsswitch.conf"
  mkdir --mode=1777 "$root/tmp"
  mkdir "$root/etc/raftkv"
  pack "$work/context/system.tar" "$root" --create --owner=0 --group=0 .
  (cd "$root" && mkdir -p "${directories_of_the_user[@]}" && chmod 700 var/lib/raftkv)
  pack "$work/context/system.tar" "$root" --append --owner=$user --group=$user --no-recursion "${directories_of_the_user[@]/#/./}"
}

# The archive without the harness, the manual and the files for systemd and Prometheus.
assemble_programs() {
  local root=$work/programs/opt/raftkv
  mkdir -p "$root"
  tar --extract --gzip --no-same-owner --file "$archive" --directory "$root" --strip-components 1
  rm -rf "${root:?}"/{{bin,lib}/jepsen-style,*.service,README.txt,CHANGELOG.md,docs,deploy,plans}
  pack "$work/context/raftkv.tar" "$work/programs" --create --owner=0 --group=0 .
}

assemble_etcd_link() {
  mkdir -p "$work/etcd/usr/local/bin"
  ln -s /opt/raftkv/bin/raftkv-node "$work/etcd/usr/local/bin/etcd"
  pack "$work/context/etcd.tar" "$work/etcd" --create --owner=0 --group=0 .
}

# build TARGET TAG
build() {
  local options=(--target "$1" --tag "$2-$architecture" --build-arg VERSION="$version" --build-arg REVISION="$revision")
  [ "$platform" != "$this_platform" ] || options+=(--tag "$2")
  [[ $engine != *podman ]] || options+=(--format docker) # OCI's format has no health check.
  "$engine" build --quiet --platform "linux/$architecture" "${options[@]}" "$work/context"
}

pack() { tar --file "$1" --directory "$2" --numeric-owner --sort=name "${@:3}"; }

image() {
  local platform=$1 architecture=${architectures[$1]} archive=${ARCHIVES:-dist}/raftkv-$version-$1.tar.gz work=$PWD/artifacts/image/$1
  local revision
  [ -n "${ARCHIVES:-}" ] || build/dist.sh "$platform"
  [ -f "$archive" ] || fail "there is no $archive"
  echo "making raftkv:$version-$architecture with $engine"
  rm -rf "$work"
  mkdir -p "$work/context"
  build/debian-packages.sh "$architecture" "$work" "${packages[@]}"
  assemble_system
  assemble_programs
  assemble_etcd_link
  revision=$(grep -aoP -m 1 "\Q$version\E\+\K[0-9a-f]{40}" "$work/programs/opt/raftkv/lib/raftkv-node") || revision=unknown
  cp deploy/image/Containerfile "$work/context/Dockerfile"
  build raftkv "raftkv:$version"
  build etcd "localhost/raftkv/etcd:3.6.0-raftkv.$version"
  echo "raftkv:$version-$architecture has $(($(cat "$work"/context/*.tar | wc -c) / 1000000)) MB unpacked"
  rm -rf "$work"
}

declare -rA architectures=([linux-x64]=amd64 [linux-arm64]=arm64)
this_platform=linux-$(uname -m | sed 's/x86_64/x64/; s/aarch64/arm64/')
version=$(sed -n 's:.*<Version>\(.*\)</Version>.*:\1:p' Directory.Build.props)
engine=${ENGINE:-$(command -v podman >/dev/null && echo podman || echo docker)}

[ $# -gt 0 ] || set -- "$this_platform"
for platform in "$@"; do [ -n "${architectures[$platform]:-}" ] || fail "there is no platform '$platform'; name linux-x64 or linux-arm64"; done
command -v "$engine" >/dev/null || fail "$engine is missing: install podman or docker"
for platform in "$@"; do image "$platform"; done
