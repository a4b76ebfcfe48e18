apiVersion: 1
providers:
  - name: RaftKv
    type: file
    options: { path: /etc/grafana/dashboards }
