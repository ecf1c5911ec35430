# An example configuration for a Prometheus server on the head. Copy it and alerts.yml to /etc/prometheus.
# Create the token with: provision add-token prometheus --expires 2y >/etc/prometheus/provision.token
rule_files:
  - alerts.yml

scrape_configs:
  - job_name: provision
    scrape_interval: 15s
    authorization:
      credentials_file: provision.token
    # For a head on another machine, which requires TLS:
    # scheme: https
    # tls_config:
    #   ca_file: provision.crt
    static_configs:
      - targets: ["127.0.0.1:8470"]
