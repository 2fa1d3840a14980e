# A collector on each node, which reads what the node says of itself.
services:
  load:
    image: busybox
    command: sh -c 'while true; do echo "$$NODE $$(cat /host/proc/loadavg)"; sleep 5; done'
    init: true
    environment:
      NODE: "{{.Node.Hostname}}"
    volumes:
      - type: bind
        source: /proc
        target: /host/proc
        read_only: true
    logging:
      driver: json-file
      options: {max-size: 1m, max-file: "2"}
    deploy:
      mode: global
      resources:
        limits: {memory: 32M, pids: 10}
