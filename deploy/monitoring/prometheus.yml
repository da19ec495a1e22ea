# Add this to the Prometheus configuration. Authenticate with an API key of the
# role monitor: its name is the user name, and its secret is the password. With
# admin_prometheus_anonymous true, remove basic_auth.
global:
  scrape_interval: 15s

rule_files:
  - avocet-alerts.yml

scrape_configs:
  - job_name: avocet
    metrics_path: /api/v5/prometheus/stats
    params:
      names: [prometheus] # the alerts and the Grafana dashboard use these names
    scheme: https # without admin_certfile, use http and remove tls_config
    tls_config:
      ca_file: /etc/prometheus/avocet-ca.crt
      server_name: localhost
    basic_auth:
      username: prometheus
      password_file: /etc/prometheus/avocet-password
    static_configs:
      - targets: [10.0.0.1:18083, 10.0.0.2:18083, 10.0.0.3:18083]
