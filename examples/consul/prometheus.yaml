# Prometheus scrapes the nodes with the tag "metrics". Usage: prometheus --config.file=prometheus.yaml
# If the agent needs a token, set CONSUL_HTTP_TOKEN in Prometheus' environment.
scrape_configs:
  - job_name: clusterduck-nodes
    consul_sd_configs:
      - server: 127.0.0.1:8500
        tags: [metrics]
        # The shortest time between two blocking queries. Its default is 30s.
        refresh_interval: 1s
    # Failed nodes stay targets, so that alerts on `up == 0` fire. Their __meta_consul_health is "critical".
    relabel_configs:
      - source_labels: [__meta_consul_service]
        target_label: cluster
