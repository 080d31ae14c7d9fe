# Scrapes /metrics on every node of the cluster web, also on nodes that are down.
scrape_configs:
  - job_name: web
    http_sd_configs:
      - url: http://127.0.0.1:8484/api/v1/sd/prometheus?cluster=web
        refresh_interval: 5s
        # Tags and attributes need a token: duckctl access create prometheus --role viewer
        authorization: { type: Bearer, credentials_file: /etc/prometheus/clusterduck.token }
    relabel_configs:
      - { source_labels: [__meta_clusterduck_cluster], target_label: cluster }
      - { source_labels: [__meta_clusterduck_attribute_rack], target_label: rack }
