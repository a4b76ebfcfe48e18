#!/usr/bin/env bash
# The image by itself: what it holds, and that every library which is loaded late is in it. Each container is read-only and has no capability.
# shellcheck source=tests/deploy/common.sh
. "$(dirname "$0")/common.sh"
need etcdctl="Debian's etcd-client" openssl="Debian's openssl" curl="Debian's curl" jq="Debian's jq" weed="conda-forge's seaweedfs"
isolate
use_own_podman

readonly certs=$place/files/certs issuer=https://localhost:8443 s3=http://127.0.0.1:8333
readonly confined=(--network host --read-only --read-only-tmpfs=false --cap-drop ALL --security-opt no-new-privileges --volume "$place/files:/files")
install --directory --owner 10001 "$place/files"

shardctl() {
  podman run --rm "${confined[@]}" --no-healthcheck --entrypoint shardctl --env SHARDCTL_TLS_DIR=/files/certs/root --env SHARDCTL_ENDPOINTS=127.0.0.1:2379 \
    --env AWS_ENDPOINT_URL=$s3 --env AWS_ACCESS_KEY_ID=id --env AWS_SECRET_ACCESS_KEY=secret --env AWS_EC2_METADATA_DISABLED=true "$image" "$@"
}

is_small() {
  local bytes
  bytes=$(podman image inspect --format '{{.Size}}' "$image")
  echo "$bytes bytes"
  [ "$bytes" -lt 105000000 ]
}

holds_what_it_should() {
  local root
  root=$(podman image mount "$image")
  expect '^raftkv-node shardctl$' xargs <<<"$(ls "$root/opt/raftkv/bin")"
  ls "$root"/opt/raftkv/{LICENSE,third-party-notices.txt} "$root"/usr/share/doc/{libc6,libssl3}/copyright
  [ "$(grep -c 'BEGIN CERTIFICATE' "$root/etc/ssl/certs/ca-certificates.crt")" -gt 100 ]
  podman image unmount "$image"
  expect "^10001:10001 $version\$" podman image inspect --format '{{.Config.User}} {{index .Labels "org.opencontainers.image.version"}}' "$image"
  expect "^$version" podman run --rm "${confined[@]}" "$image" --version
}

# Our CA stands in for the public ones, so that the issuer below is trusted in the way that a real one is.
starts_with_tls() {
  shardctl cert init /files/certs n1=localhost
  podman run --detach --name n1 "${confined[@]}" --memory 512m --volume data:/var/lib/raftkv \
    --volume "$certs/ca.crt:/etc/ssl/certs/ca-certificates.crt:ro" --env RAFTKV_TLS_DIR=/files/certs/n1 \
    "$image" --name n1 --initial-cluster n1=127.0.0.1:2380 --advertise-client https://127.0.0.1:2379
  wait_until 60 podman healthcheck run n1 || { podman logs n1; false; }
  expect revision shardctl put greeting hello
}

serves_grpc() {
  expect hello etcdctl --endpoints https://127.0.0.1:2379 --cacert "$certs/ca.crt" --cert "$certs/root/tls.crt" --key "$certs/root/tls.key" get greeting
}

takes_a_password() {
  shardctl auth init --password-file /files/password
  expect hello curl --silent --cacert "$certs/ca.crt" --user "root:$(cat "$place/files/password")" https://127.0.0.1:2379/v1/kv/greeting
}

base64url() { basenc --base64url --wrap 0 | tr -d =; }

start_issuer() {
  mkdir -p "$place/issuer/.well-known"
  (cd "$place/issuer" && exec openssl s_server -WWW -accept 127.0.0.1:8443 -cert "$certs/n1/tls.crt" -key "$certs/n1/tls.key") >/dev/null 2>&1 &
  at_exit kill $!
}

takes_an_oidc_token() {
  local modulus token
  openssl genrsa -out "$place/issuer.key" 2048
  modulus=$(openssl rsa -in "$place/issuer.key" -noout -modulus | cut -d = -f 2 | basenc --base16 --decode | base64url)
  jq -n --arg n "$modulus" '{keys: [{kty: "RSA", use: "sig", alg: "RS256", kid: "1", e: "AQAB", $n}]}' >"$place/issuer/keys"
  jq -n --arg issuer $issuer '{$issuer, jwks_uri: ($issuer + "/keys")}' >"$place/issuer/.well-known/openid-configuration"
  token=$(jq -nc '{alg: "RS256", kid: "1"}' | base64url).$(jq -nc --arg iss $issuer '{$iss, aud: "kv", sub: "ada", exp: (now + 600 | floor)}' | base64url)
  token=$token.$(printf %s "$token" | openssl dgst -sha256 -sign "$place/issuer.key" | base64url)
  shardctl auth oidc --issuer $issuer --audience kv
  shardctl user bind root ada
  wait_until 30 expect hello curl --silent --cacert "$certs/ca.crt" --oauth2-bearer "$token" https://127.0.0.1:2379/v1/kv/greeting
}

start_s3() {
  mkdir "$place/s3"
  jq -n '{identities: [{name: "t", credentials: [{accessKey: "id", secretKey: "secret"}], actions: ["Admin", "Read", "Write", "List"]}]}' >"$place/s3.json"
  weed server -s3 -ip=127.0.0.1 -ip.bind=127.0.0.1 -master.telemetry=false -dir="$place/s3" -s3.config="$place/s3.json" \
    -master.volumeSizeLimitMB=64 -s3.port.iceberg=0 >"$place/s3.log" 2>&1 &
  at_exit kill -KILL $!
}

saves_to_s3() {
  wait_until 60 expect '[Cc]reated bucket' timeout 20 bash -c 'weed shell -master 127.0.0.1:9333 <<<"s3.bucket.create -name backups"'
  wait_until 60 curl --silent $s3
  head -c 32 /dev/urandom >"$place/files/backup.key"
  expect 'saved 1 key' shardctl backup save s3://backups/raftkv --key-file /files/backup.key
  shardctl backup verify s3://backups/raftkv --key-file /files/backup.key --live
}

stops_cleanly() {
  podman stop --time 15 n1
  expect '^0$' podman inspect --format '{{.State.ExitCode}}' n1
  expect 'all good' podman run --rm "${confined[@]}" --volume data:/var/lib/raftkv --entrypoint shardctl "$image" verify /var/lib/raftkv
}

check "it has about 100 MB at most" is_small
check "it has both programs, their licences, the public CAs, a user and labels" holds_what_it_should
check_or_stop "a node starts with TLS in 512 MiB, and its health check passes" starts_with_tls
start_issuer
start_s3
check "the node serves gRPC" serves_grpc
check "the node takes a password" takes_a_password
check "the node takes a token of an OIDC issuer that the image's CAs vouch for" takes_an_oidc_token
check "shardctl saves an encrypted backup to S3, and verifies it" saves_to_s3
check "the node ends cleanly when the container is stopped" stops_cleanly
