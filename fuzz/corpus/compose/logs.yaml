# What all containers of all nodes print is sent to one place, by a collector on each node.
services:
  chatter:
    image: busybox
    command: sh -c 'while true; do echo "$$NAME says hello"; sleep 1; done'
    init: true
    environment: {NAME: "{{.Task.Name}}"}
    deploy:
      replicas: 3

  collector:
    image: python
    command: [python3, /collector.py]
    init: true
    environment: {NODE: "{{.Node.Hostname}}"}
    volumes: ["${DOCKER_SOCKET:-/run/drover.sock}:/var/run/docker.sock"]
    configs: [{source: collector, target: /collector.py}]
    deploy:
      mode: global
      resources: {limits: {memory: 64M}}

  store:
    image: busybox
    command: [nc, -ll, -p, "514", -e, sh, -c, "cat >>/logs/all"]
    init: true
    volumes: [logs:/logs]
    deploy:
      placement: {constraints: [node.role == manager]}

volumes:
  logs:

configs:
  collector: {file: ./collector.py}
