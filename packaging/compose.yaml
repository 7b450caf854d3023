# SPDX-License-Identifier: Apache-2.0
# Three coordinators and three participants behind one address, with Prometheus and Grafana. See
# docs/operate/containers.md. The secrets come from the environment, or from .env next to this file.
name: tidegate

x-node: &node
  image: ${TIDEGATE_IMAGE:-tidegate:latest} # with a health check for either server
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  ulimits: {nofile: 65536}
  restart: unless-stopped
  stop_grace_period: 45s # TIDEGATE_DRAIN_S plus 15

x-options: &options
  TIDEGATE_HOST: 0.0.0.0
  TIDEGATE_DATA_DIR: /var/lib/tidegate
  TIDEGATE_COORDINATORS: coordinator1:9020,coordinator2:9020,coordinator3:9020
  TIDEGATE_DRAIN_S: "30"
  TIDEGATE_ROOT_PASSWORD: ${TIDEGATE_ROOT_PASSWORD:?choose a password for the user root}
  TIDEGATE_CLUSTER_SECRET: ${TIDEGATE_CLUSTER_SECRET:?choose a secret that the nodes share}

x-coordinator-options: &coordinator-options
  <<: *options
  TIDEGATE_BOOTSTRAP: "true"
  TIDEGATE_REDIRECT_LOADS: "false" # the participants' names do not resolve on the host

x-coordinator: &coordinator
  <<: *node
  command: [tidegate-coordinator]

x-participant: &participant
  <<: *node
  command: [tidegate-participant]
  depends_on: [coordinator1, coordinator2, coordinator3] # so that they stop first

services:
  coordinator1:
    <<: *coordinator
    environment: {<<: *coordinator-options, TIDEGATE_ADVERTISE_HOST: coordinator1}
    volumes: ["coordinator1:/var/lib/tidegate"]
  coordinator2:
    <<: *coordinator
    environment: {<<: *coordinator-options, TIDEGATE_ADVERTISE_HOST: coordinator2}
    volumes: ["coordinator2:/var/lib/tidegate"]
  coordinator3:
    <<: *coordinator
    environment: {<<: *coordinator-options, TIDEGATE_ADVERTISE_HOST: coordinator3}
    volumes: ["coordinator3:/var/lib/tidegate"]

  participant1:
    <<: *participant
    environment: {<<: *options, TIDEGATE_ADVERTISE_HOST: participant1}
    volumes: ["participant1:/var/lib/tidegate"]
  participant2:
    <<: *participant
    environment: {<<: *options, TIDEGATE_ADVERTISE_HOST: participant2}
    volumes: ["participant2:/var/lib/tidegate"]
  participant3:
    <<: *participant
    environment: {<<: *options, TIDEGATE_ADVERTISE_HOST: participant3}
    volumes: ["participant3:/var/lib/tidegate"]

  gateway:
    image: haproxy:3.0-alpine
    read_only: true
    cap_drop: [ALL]
    restart: unless-stopped
    stop_signal: SIGTERM # the image's signal waits for idle connections
    depends_on:
      coordinator1: {condition: service_healthy}
      coordinator2: {condition: service_healthy}
      coordinator3: {condition: service_healthy}
    ports: ["127.0.0.1:8030:8030", "127.0.0.1:9030:9030"]
    volumes: ["./compose/haproxy.cfg:/usr/local/etc/haproxy/haproxy.cfg:ro,z"]
    healthcheck:
      test: [CMD, wget, -q, -O, /dev/null, "http://127.0.0.1:8030/api/ready"]
      interval: 10s

  prometheus:
    image: prom/prometheus:v3.5.0
    restart: unless-stopped
    ports: ["127.0.0.1:9090:9090"]
    volumes:
      - prometheus:/prometheus
      - ./compose/prometheus.yml:/etc/prometheus/prometheus.yml:ro,z
      - ../monitoring/alerts.yml:/etc/tidegate/alerts.yml:ro,z
    healthcheck:
      test: [CMD, wget, -q, -O, /dev/null, "http://127.0.0.1:9090/-/ready"]
      interval: 10s

  grafana:
    image: grafana/grafana:12.1.0
    restart: unless-stopped
    ports: ["127.0.0.1:3000:3000"]
    environment:
      GF_SECURITY_ADMIN_PASSWORD: ${GRAFANA_PASSWORD:?choose a password for the Grafana user admin}
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /etc/tidegate/dashboard.json
    volumes:
      - grafana:/var/lib/grafana
      - ./compose/grafana-datasource.yml:/etc/grafana/provisioning/datasources/tidegate.yml:ro,z
      - ./compose/grafana-dashboards.yml:/etc/grafana/provisioning/dashboards/tidegate.yml:ro,z
      - ../monitoring/dashboard.json:/etc/tidegate/dashboard.json:ro,z
    healthcheck:
      test: [CMD, wget, -q, -O, /dev/null, "http://127.0.0.1:3000/api/health"]
      interval: 10s
      start_period: 60s

volumes:
  coordinator1:
  coordinator2:
  coordinator3:
  participant1:
  participant2:
  participant3:
  prometheus:
  grafana:
