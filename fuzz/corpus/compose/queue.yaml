# Messages wait in a queue that survives its server; any number of workers take them, each message once.
services:
  api:
    image: python
    command: [python3, /messages.py, api]
    init: true
    ports: ["8087:8000"]
    configs: &program [{source: program, target: /messages.py}]
    depends_on:
      queue: {condition: service_healthy}

  worker:
    image: python
    command: [python3, /messages.py, worker]
    environment:
      NAME: "{{.Task.Name}}"
    configs: *program
    # It finishes the message at hand when it is asked to stop.
    stop_grace_period: 5s
    depends_on:
      queue: {condition: service_healthy}
    deploy:
      replicas: 2
      restart_policy: {condition: any, delay: 1s}

  queue:
    image: redis
    command: redis-server --appendonly yes
    volumes: [messages:/data]
    healthcheck: {test: redis-cli ping, interval: 1s, start_interval: 200ms, start_period: 30s}
    deploy:
      placement: {constraints: [node.role == manager]}

volumes:
  messages: {labels: {backup: hourly}}

configs:
  program: {file: ./messages.py}
