services:
  web:
    build: .
    init: true                    # passes the stop signal on to Python
    secrets: [db-password]
    routes:
      - {url: "http://notes.localhost", port: 8000}
    depends_on:
      db: {condition: service_healthy}
    healthcheck:                  # a replica gets requests once it listens
      test: [CMD, bash, -c, ": </dev/tcp/127.0.0.1/8000"]
      start_period: 1m
      start_interval: 1s
    deploy:
      replicas: 3
      update_config: {order: start-first, monitor: 2s}

  db:
    image: postgres:17
    environment:
      POSTGRES_PASSWORD_FILE: /run/secrets/db-password
    secrets: [db-password]
    volumes: ["data:/var/lib/postgresql/data"]
    healthcheck:
      test: [CMD, pg_isready, --host, 127.0.0.1, --username, postgres]
      start_period: 1m
      start_interval: 1s
    deploy:
      placement:                  # optional: the tutorial switches a worker off
        constraints: [node.role == manager]

volumes:
  data:

secrets:
  db-password:
    external: true                # created with `drover secret create`
