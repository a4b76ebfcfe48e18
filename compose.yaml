# Builds RaftKv from this clone, and runs three nodes without TLS, as "make up" does. It needs only a container engine.
# See docs/start-containers.md. deploy/compose has a cluster with TLS, users and monitoring.
#
#   docker compose up                              the first build takes a few minutes
#   http://127.0.0.1:2379/ui/                      the console
#   docker compose exec shell shardctl status
name: raftkv-playground

x-node: &node
  <<: &image
    image: raftkv:1.4.0-dev
    pull_policy: never # An image of this name in a registry is not ours.
  network_mode: service:shell
  stop_grace_period: 15s

x-cluster: &cluster
  RAFTKV_INITIAL_CLUSTER: n1=127.0.0.1:2380,n2=127.0.0.1:2390,n3=127.0.0.1:2400
  RAFTKV_INITIAL_SHARDS: ${SHARDS:-1}

services:
  # The nodes share this container's network, so their addresses are the same inside and outside, and stay published when a node is killed.
  shell:
    <<: *image
    build:
      dockerfile: deploy/image/source.Containerfile
      context: .
      args: [BUILD_IMAGE, RUNTIME_IMAGE]
    entrypoint: [sleep, infinity]
    stop_signal: SIGKILL
    healthcheck: { disable: true }
    environment:
      SHARDCTL_ENDPOINTS: 127.0.0.1:2379,127.0.0.1:2389,127.0.0.1:2399
    ports: ["127.0.0.1:2379:2379", "127.0.0.1:2389:2389", "127.0.0.1:2399:2399"]

  n1:
    <<: *node
    environment:
      <<: *cluster
      RAFTKV_NAME: n1
      RAFTKV_LISTEN_CLIENT: 0.0.0.0:2379
      RAFTKV_ADVERTISE_CLIENT: 127.0.0.1:2379
      RAFTKV_LISTEN_PEER: 127.0.0.1:2380
    volumes: ["n1:/var/lib/raftkv"]

  n2:
    <<: *node
    environment:
      <<: *cluster
      RAFTKV_NAME: n2
      RAFTKV_LISTEN_CLIENT: 0.0.0.0:2389
      RAFTKV_ADVERTISE_CLIENT: 127.0.0.1:2389
      RAFTKV_LISTEN_PEER: 127.0.0.1:2390
    volumes: ["n2:/var/lib/raftkv"]

  n3:
    <<: *node
    environment:
      <<: *cluster
      RAFTKV_NAME: n3
      RAFTKV_LISTEN_CLIENT: 0.0.0.0:2399
      RAFTKV_ADVERTISE_CLIENT: 127.0.0.1:2399
      RAFTKV_LISTEN_PEER: 127.0.0.1:2400
    volumes: ["n3:/var/lib/raftkv"]

volumes:
  n1:
  n2:
  n3:
