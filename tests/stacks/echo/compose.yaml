# A common tutorial: an echo service behind a reverse proxy on its own overlay network, and a web page that shows
# which tasks run on which node.
version: "3.8"

x-manager: &on-manager
  placement:
    constraints: [node.role == manager]

services:
  echo:
    image: drover/whoami
    networks: [inner]
    # A replica gets requests only when it is healthy.
    healthcheck:
      test: [CMD, /drover, whoami, --get, "http://127.0.0.1:8080/"]
      interval: 2s
    deploy:
      replicas: 3
      # The docker client sends 1 for an omitted parallelism, so only a stated one is the same for both clients.
      update_config: {order: start-first, parallelism: 1, monitor: 1s}

  proxy:
    image: nginx
    networks: [inner, outer]
    configs:
      - source: site
        target: /etc/nginx/conf.d/default.conf
    deploy:
      replicas: 2

  ingress:
    image: haproxy
    ports: ["${ECHO_PORT:-8080}:80"]
    networks: [outer]
    configs:
      - source: ingress
        target: /usr/local/etc/haproxy/haproxy.cfg
    deploy: *on-manager

  visualizer:
    image: python
    command: [python3, /visualizer.py]
    init: true
    ports: ["8090:8080"]
    volumes: ["${DOCKER_SOCKET:-/run/drover.sock}:/var/run/docker.sock"]
    configs: [{source: visualizer, target: /visualizer.py}]
    deploy: *on-manager

networks:
  inner:
    driver: overlay
  outer:
    driver: overlay

configs:
  site:
    file: ./site.conf
  ingress:
    file: ./haproxy.cfg
  visualizer:
    file: ./visualizer.py
