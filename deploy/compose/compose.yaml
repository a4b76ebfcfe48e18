# Runs three local RaftKv nodes with TLS and authentication. Run "make image" first. See docs/operating/containers.md.
#
#   docker compose up                            the first time, it prints the password of the user root
#   docker compose up --wait                     starts in the background, and returns when authentication is on
#   https://localhost:2379/ui/                   the console
#   docker compose run --rm shardctl status
#   docker compose --profile monitoring up       adds Prometheus on http://localhost:9090 and Grafana on http://localhost:3000
name: raftkv

x-confined: &confined
  user: "10001:10001"
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges"]
  mem_limit: 512m

x-raftkv: &raftkv
  <<: *confined
  image: ${RAFTKV_IMAGE:-raftkv:1.7.0}
  pull_policy: never # An image of this name in a registry is not ours.

x-node: &node
  <<: *raftkv
  mem_limit: ${RAFTKV_MEMORY:-1g}
  restart: unless-stopped
  stop_grace_period: 15s
  depends_on:
    certs: { condition: service_completed_successfully }

x-cluster: &cluster
  RAFTKV_TLS_DIR: /etc/raftkv/tls
  RAFTKV_INITIAL_CLUSTER: n1=n1:2380,n2=n2:2380,n3=n3:2380
  # A node with an empty volume joins the others. The nodes bootstrap a new cluster only if all three volumes are empty.
  RAFTKV_JOIN: n1:2380,n2:2380,n3:2380
  RAFTKV_MAY_FOUND: "true"

x-shardctl: &shardctl
  <<: *raftkv
  entrypoint: [shardctl]
  healthcheck: { disable: true }
  environment:
    SHARDCTL_ENDPOINTS: n1.localhost:2379,n2.localhost:2389,n3.localhost:2399
    SHARDCTL_TLS_DIR: /etc/raftkv/tls

services:
  # Each node's URL works from both browsers and containers. Browsers resolve NAME.localhost to this machine, and containers resolve it
  # through the network alias.
  n1:
    <<: *node
    environment:
      <<: *cluster
      RAFTKV_NAME: n1
      RAFTKV_LISTEN_CLIENT: 0.0.0.0:2379
      RAFTKV_ADVERTISE_CLIENT: https://n1.localhost:2379
    networks: { default: { aliases: [n1.localhost] } }
    ports: ["127.0.0.1:2379:2379"]
    volumes: ["n1:/var/lib/raftkv", "n1-tls:/etc/raftkv/tls:ro"]

  n2:
    <<: *node
    environment:
      <<: *cluster
      RAFTKV_NAME: n2
      RAFTKV_LISTEN_CLIENT: 0.0.0.0:2389
      RAFTKV_ADVERTISE_CLIENT: https://n2.localhost:2389
    networks: { default: { aliases: [n2.localhost] } }
    ports: ["127.0.0.1:2389:2389"]
    volumes: ["n2:/var/lib/raftkv", "n2-tls:/etc/raftkv/tls:ro"]

  n3:
    <<: *node
    environment:
      <<: *cluster
      RAFTKV_NAME: n3
      RAFTKV_LISTEN_CLIENT: 0.0.0.0:2399
      RAFTKV_ADVERTISE_CLIENT: https://n3.localhost:2399
    networks: { default: { aliases: [n3.localhost] } }
    ports: ["127.0.0.1:2399:2399"]
    volumes: ["n3:/var/lib/raftkv", "n3-tls:/etc/raftkv/tls:ro"]

  # Creates the certificates and exits. Each directory is a separate volume, so a node can read only its own private key.
  certs: &certs
    <<: *shardctl
    command: [cert, init, /certs, "n1=n1,n1.localhost", "n2=n2,n2.localhost", "n3=n3,n3.localhost", --if-missing]
    network_mode: none
    volumes:
      - ca:/certs
      - n1-tls:/certs/n1
      - n2-tls:/certs/n2
      - n3-tls:/certs/n3
      - root-tls:/certs/root
      - prometheus-tls:/certs/prometheus

  # Adds the users, enables authentication and exits. Until then, the nodes accept only clients with a certificate.
  auth:
    <<: *shardctl
    command: [auth, init, --password-file, /etc/raftkv/tls/password, --grant, "prometheus=raftkv:monitor"]
    volumes: ["root-tls:/etc/raftkv/tls"]
    depends_on: [n1, n2, n3]

  # This service runs no container. "up --wait" waits for auth to exit only if another service depends on that.
  after-auth:
    <<: *shardctl
    deploy: { replicas: 0 }
    depends_on:
      auth: { condition: service_completed_successfully }

  shardctl:
    <<: *shardctl
    profiles: [tools]
    volumes: ["root-tls:/etc/raftkv/tls:ro"]

  prometheus-cert:
    <<: *certs
    profiles: [monitoring]
    command: [cert, user, /certs, prometheus, --if-missing]
    # Prometheus runs as the RaftKv user so that it can read its key. Mounting its data volume here gives the volume that owner.
    volumes: ["ca:/certs:ro", "prometheus-tls:/certs/prometheus", "prometheus:/var/lib/raftkv"]
    depends_on:
      certs: { condition: service_completed_successfully }

  prometheus:
    <<: *confined
    profiles: [monitoring]
    image: prom/prometheus:v3.5.0
    command: [--config.file=/etc/prometheus/prometheus.yml, --storage.tsdb.path=/data]
    restart: unless-stopped
    ports: ["127.0.0.1:9090:9090"]
    volumes:
      - ./prometheus.yml:/etc/prometheus/prometheus.yml:ro
      - ../monitoring/alerts.yml:/etc/prometheus/alerts.yml:ro
      - prometheus-tls:/tls:ro
      - prometheus:/data
    # Prometheus waits for authentication to be enabled, because until then its certificate would grant full access.
    depends_on:
      prometheus-cert: { condition: service_completed_successfully }
      auth: { condition: service_completed_successfully }

  # Grafana has no admin account and no login. Anyone who can reach the port gets read-only access to the dashboards.
  grafana:
    <<: *confined
    profiles: [monitoring]
    image: grafana/grafana:12.1.0
    user: "472"
    restart: unless-stopped
    ports: ["127.0.0.1:3000:3000"]
    environment:
      GF_SECURITY_DISABLE_INITIAL_ADMIN_CREATION: "true"
      GF_AUTH_BASIC_ENABLED: "false"
      GF_AUTH_DISABLE_LOGIN_FORM: "true"
      GF_AUTH_ANONYMOUS_ENABLED: "true"
      GF_AUTH_ANONYMOUS_ORG_ROLE: Viewer
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /etc/grafana/dashboards/cluster.json
      # These settings stop Grafana from contacting the internet.
      GF_ANALYTICS_REPORTING_ENABLED: "false"
      GF_ANALYTICS_CHECK_FOR_UPDATES: "false"
      GF_ANALYTICS_CHECK_FOR_PLUGIN_UPDATES: "false"
      GF_NEWS_NEWS_FEED_ENABLED: "false"
      GF_PLUGINS_PREINSTALL_DISABLED: "true"
      GF_PLUGINS_PUBLIC_KEY_RETRIEVAL_DISABLED: "true"
      GF_SECURITY_DISABLE_GRAVATAR: "true"
      GF_SNAPSHOTS_ENABLED: "false"
      TMPDIR: /var/lib/grafana
    volumes:
      - ./grafana-datasource.yml:/etc/grafana/provisioning/datasources/raftkv.yml:ro
      - ./grafana-dashboards.yml:/etc/grafana/provisioning/dashboards/raftkv.yml:ro
      - ../monitoring/cluster.json:/etc/grafana/dashboards/cluster.json:ro
      - ../monitoring/node.json:/etc/grafana/dashboards/node.json:ro
      - grafana:/var/lib/grafana

volumes:
  n1:
  n2:
  n3:
  ca:
  n1-tls:
  n2-tls:
  n3-tls:
  root-tls:
  prometheus-tls:
  prometheus:
  grafana:
