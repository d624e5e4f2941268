# Prometheus finds its targets at an EDS server with --consul: docs/consul.md.
scrape_configs:
- job_name: rollcall
  consul_sd_configs:
  - server: 127.0.0.1:8080
    refresh_interval: 1s
  relabel_configs:
  - source_labels: [__meta_consul_service]
    target_label: service
  - source_labels: [__meta_consul_health]
    target_label: state
