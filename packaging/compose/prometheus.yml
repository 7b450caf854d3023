# SPDX-License-Identifier: Apache-2.0
# Scrapes the cluster of compose.yaml. The alerts and the dashboard rely on the job names and on the
# cluster label.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - /etc/tidegate/alerts.yml

scrape_configs:
  - job_name: tidegate-coordinator
    static_configs:
      - targets: ["coordinator1:8030", "coordinator2:8030", "coordinator3:8030"]
        labels: {cluster: compose}

  - job_name: tidegate-participant
    static_configs:
      - targets: ["participant1:8040", "participant2:8040", "participant3:8040"]
        labels: {cluster: compose}
