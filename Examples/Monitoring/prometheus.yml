# Scrapes three nodes on this machine, and evaluates Kraft's alert rules.
global:
  scrape_interval: 10s
  evaluation_interval: 10s

rule_files:
  - alerts.yml

scrape_configs:
  # The rules and the dashboard rely on this job's name, and on the label `cluster`.
  - job_name: kraft
    metrics_path: /metrics/summary
    static_configs:
      # One entry for each cluster, with the HTTP ports of all its nodes.
      - targets: ["127.0.0.1:8001", "127.0.0.1:8002", "127.0.0.1:8003"]
        labels:
          cluster: example

    # For a secured cluster, remove the # from the lines below. The file has the token that
    # `kraft-node token create prometheus --role read` prints. Paths are relative to this file.
    #scheme: https
    #tls_config:
    #  ca_file: ca.pem
    #authorization:
    #  credentials_file: prometheus.token
