# A web page that queues votes, a worker that counts them, and a page with the results.
x-python: &python
  image: python
  environment: &where {REDIS_HOST: redis, PGHOST: db, PGUSER: postgres, PGPASSWORD: postgres}
  restart: unless-stopped
  # The kernel ignores signals to PID 1 for which it has no handler.
  init: true

services:
  vote:
    <<: *python
    command: [python3, /vote.py]
    environment:
      <<: *where
      OPTIONS: ${OPTIONS:-cats,dogs}
    ports: ["8085:80"]
    networks: [front]
    configs: [{source: vote, target: /vote.py}]
    depends_on: [redis]
    # A replica gets requests only when it is healthy.
    healthcheck:
      test: [CMD, python3, -c, "import urllib.request as r; r.urlopen('http://127.0.0.1/')"]
      interval: 5s
      start_period: 1m
    deploy:
      replicas: 2
      update_config: {parallelism: 1, order: start-first, monitor: 1s}

  redis:
    image: redis
    networks: [front]
    deploy: &manager
      placement: {constraints: [node.role == manager]}

  worker:
    <<: *python
    command: [python3, /worker.py]
    networks: [front, back]
    configs: [{source: worker, target: /worker.py}]
    depends_on: [redis, db]

  db:
    image: postgres
    environment:
      POSTGRES_PASSWORD: postgres
    volumes: [db-data:/var/lib/postgresql/data]
    networks: [back]
    healthcheck:
      test: pg_isready -h 127.0.0.1 -U postgres
      interval: 2s
      start_period: 5m
    deploy: *manager

  result:
    <<: *python
    command: [python3, /result.py]
    ports: ["8086:80"]
    networks: [back]
    configs: [{source: result, target: /result.py}]
    depends_on: [db]

networks:
  front:
  back:

volumes:
  db-data:

configs:
  vote: {file: vote.py}
  worker: {file: worker.py}
  result: {file: result.py}
