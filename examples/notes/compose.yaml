services:
  web:
    build: .
    init: true                    # passes the stop signal on to Python
    secrets: [db-password]
    x-drover-routes:
      - {url: "http://notes.localhost", port: 8000}
    depends_on:
      migrate: {condition: service_completed_successfully}
    healthcheck:                  # a replica gets requests once it listens
      test: [CMD, bash, -c, ": </dev/tcp/127.0.0.1/8000"]
      start_period: 1m
      start_interval: 1s
    deploy:
      replicas: 3

  migrate:                        # a job, because web waits for its completion
    build: .
    command: [python3, /migrate.py]
    secrets: [db-password]
    depends_on:
      db: {condition: service_healthy}
    deploy:
      restart_policy: {condition: on-failure, max_attempts: 2, delay: 1s}

  db:
    image: postgres:17
    environment:
      POSTGRES_PASSWORD_FILE: /run/secrets/db-password
    secrets: [db-password]
    volumes: ["data:/var/lib/postgresql/data", "dumps:/dumps:ro"]
    healthcheck:
      test: [CMD, pg_isready, --host, 127.0.0.1, --username, postgres]
      start_period: 1m
      start_interval: 1s
    deploy:
      placement:                  # optional: the tutorial switches a worker off
        constraints: [node.role == manager]

  dump:                           # keeps one dump per weekday
    image: postgres:17
    command:
      - sh
      - -ec
      - |
        file=/dumps/$$(date +%A)
        PGPASSWORD=$$(cat /run/secrets/db-password) pg_dump -h db -U postgres -Fc -f /dumps/partial
        mv /dumps/partial $$file
        ln -sf $$file /dumps/latest
    secrets: [db-password]
    volumes: ["dumps:/dumps"]
    deploy:
      x-drover-schedule: "0 3 * * *"
      x-drover-schedule_timezone: Europe/Berlin
      x-drover-schedule_timeout: 1h

volumes:
  data:
  dumps:

secrets:
  db-password:
    external: true                # created with `drover secret create`
