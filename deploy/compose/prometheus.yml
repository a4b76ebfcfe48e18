global: { scrape_interval: 5s, evaluation_interval: 5s }
rule_files: [alerts.yml]
scrape_configs:
  - job_name: raftkv
    scheme: https
    tls_config: { ca_file: /tls/ca.crt, cert_file: /tls/tls.crt, key_file: /tls/tls.key }
    static_configs: [{ targets: ["n1:2379", "n2:2389", "n3:2399"] }]
