# A web service that needs a table, a migration job that creates it, and a database that starts slowly.
x-client: &client
  PGHOST: db
  PGUSER: postgres
  PGPASSWORD: sesame

services:
  web:
    image: postgres
    command: ["sh", "-c", "psql -tAc 'select name from goods' && exec sleep infinity"]
    environment: *client
    init: true
    depends_on:
      migrate:
        condition: service_completed_successfully
      cache:
        required: false
    deploy:
      replicas: 2

  migrate:
    image: postgres
    command: psql -c "create table goods as select 'a red shoe' as name"
    environment: *client
    depends_on:
      db:
        condition: service_healthy

  db:
    image: postgres
    environment:
      POSTGRES_PASSWORD: sesame
    healthcheck:
      test: [CMD, pg_isready, -h, 127.0.0.1]
      interval: 1s
      start_interval: 200ms
      start_period: 5m
    deploy:
      placement:
        constraints: [node.labels.disk == fast]

  cache:
    image: postgres
    profiles: [cache]
