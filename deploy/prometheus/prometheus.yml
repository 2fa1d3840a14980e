# Scrapes all nodes of a cluster, which Prometheus finds with its service discovery for Docker Swarm.
# Each daemon needs "metrics-addr": "0.0.0.0:9323" in /etc/drover/daemon.json.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - alerts.yml

scrape_configs:
  - job_name: drover
    dockerswarm_sd_configs:
      - host: unix:///run/drover-read.sock
        role: nodes
        port: 9323
    relabel_configs:
      - source_labels: [__meta_dockerswarm_node_hostname]
        target_label: node
