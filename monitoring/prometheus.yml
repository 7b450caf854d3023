# SPDX-License-Identifier: Apache-2.0
# Scrapes the cluster of docs/operate/deployment.md. The alerts and the dashboard rely on the job names and
# on the cluster label. Without TLS, remove scheme and tls_config.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - alerts.yml

scrape_configs:
  - job_name: tidegate-coordinator
    scheme: https
    tls_config: {ca_file: tidegate-ca.crt}
    static_configs:
      - targets: ["tide1:8030", "tide2:8030", "tide3:8030"]
        labels: {cluster: main}

  - job_name: tidegate-participant
    scheme: https
    tls_config: {ca_file: tidegate-ca.crt}
    static_configs:
      - targets: ["tide1:8040", "tide2:8040", "tide3:8040"]
        labels: {cluster: main}
