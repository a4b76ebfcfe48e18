# Builds RaftKv from this clone, and runs three nodes without TLS, as "make up" does. It needs only a container engine.
# See docs/start-containers.md. deploy/compose has a cluster with TLS, users and monitoring.
#
#   docker compose up                              the first build takes a few minutes
#   http://127.0.0.1:2379/ui/                      the console
#   docker compose run --rm shardctl status
#
# You can set these variables in the environment, or as NAME=VALUE lines in a file .env beside this one:
#
#   SHARDS                      the number of shards of a new cluster; the default is auto
#   N1_PORT, N2_PORT, N3_PORT   the nodes' ports on this machine
#   ALLOW_HOST                  further names by which you reach the nodes, besides addresses, localhost and n1 to n3
#   BUILD_IMAGE, RUNTIME_IMAGE  the base images; deploy/image/source.Containerfile says what they need
name: raftkv-playground

x-raftkv: &raftkv
  image: raftkv:1.7.0-dev
  pull_policy: never # An image of this name in a registry is not ours.
  stop_grace_period: 15s

x-cluster: &cluster
  RAFTKV_INITIAL_CLUSTER: n1=n1:2380,n2=n2:2380,n3=n3:2380
  RAFTKV_INITIAL_SHARDS: ${SHARDS:-auto}
  RAFTKV_ALLOW_HOST: ${ALLOW_HOST:-localhost} # This keeps web pages from reaching the nodes by DNS rebinding.
  SHARDCTL_ENDPOINTS: &endpoints n1:2379,n2:2379,n3:2379 # This is for "docker compose exec n1 shardctl".

services:
  n1:
    <<: *raftkv
    build: # All services use this image.
      dockerfile: deploy/image/source.Containerfile
      context: .
      args: [BUILD_IMAGE, RUNTIME_IMAGE]
    environment:
      <<: *cluster
      RAFTKV_NAME: n1
      RAFTKV_ADVERTISE_CLIENT: 127.0.0.1:${N1_PORT:-2379}
    ports: ["127.0.0.1:${N1_PORT:-2379}:2379"]
    volumes: ["n1:/var/lib/raftkv"]

  n2:
    <<: *raftkv
    environment:
      <<: *cluster
      RAFTKV_NAME: n2
      RAFTKV_ADVERTISE_CLIENT: 127.0.0.1:${N2_PORT:-2389}
    ports: ["127.0.0.1:${N2_PORT:-2389}:2379"]
    volumes: ["n2:/var/lib/raftkv"]

  n3:
    <<: *raftkv
    environment:
      <<: *cluster
      RAFTKV_NAME: n3
      RAFTKV_ADVERTISE_CLIENT: 127.0.0.1:${N3_PORT:-2399}
    ports: ["127.0.0.1:${N3_PORT:-2399}:2379"]
    volumes: ["n3:/var/lib/raftkv"]

  shardctl:
    <<: *raftkv
    profiles: [tools]
    entrypoint: [shardctl]
    healthcheck: { disable: true }
    environment:
      SHARDCTL_ENDPOINTS: *endpoints

volumes:
  n1:
  n2:
  n3:
