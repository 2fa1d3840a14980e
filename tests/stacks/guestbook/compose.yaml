# Pages, an API, a database and a cache. The API starts when the other two are healthy.
x-patient: &patient
  interval: 10s
  start_interval: 1s
  start_period: 5m
  retries: 5

services:
  web:
    image: nginx
    ports: ["8084:80"]
    networks: [front]
    configs:
      - source: site
        target: /etc/nginx/conf.d/default.conf
    depends_on: [api]

  api:
    image: python
    command: python3 /app/api.py
    init: true
    networks: [front, back]
    environment:
      PGHOST: db
      PGUSER: guestbook
      PGDATABASE: postgres
      REDIS: cache
      GREETING: ${GREETING:-hello}
    secrets: [db-password]
    configs:
      - source: api
        target: /app/api.py
    depends_on:
      db: {condition: service_healthy}
      cache: {condition: service_healthy}
    healthcheck:
      <<: *patient
      test: ["CMD", "python3", "-c", "import urllib.request as r; r.urlopen('http://127.0.0.1:8000/health')"]
    deploy:
      replicas: 2
      update_config: {order: start-first, monitor: 1s, failure_action: rollback}
      resources:
        limits: {memory: 128M}

  db:
    image: postgres
    entrypoint: [sh, -c, 'POSTGRES_PASSWORD=$$(cat /run/secrets/db-password) exec /docker-entrypoint.sh postgres']
    networks: [back]
    environment:
      POSTGRES_USER: guestbook
      TZ: ${ZONE:-UTC}
    secrets: [db-password]
    volumes:
      - type: volume
        source: rows
        target: /var/lib/postgresql/data
    healthcheck:
      <<: *patient
      test: [CMD, pg_isready, -h, 127.0.0.1]
    deploy: &on-manager
      placement: {constraints: [node.role == manager]}

  cache:
    image: redis
    command: [redis-server, --save, "", --maxmemory, 32mb, --maxmemory-policy, allkeys-lru]
    networks: [back]
    healthcheck:
      <<: *patient
      test: redis-cli ping
    deploy: *on-manager

networks:
  front:
  back: {internal: true}

volumes:
  rows:

secrets:
  db-password: {file: ./db-password.txt}

configs:
  api: {file: ./api.py}
  site:
    content: |
      server {
          listen 80;
          location / { proxy_pass http://api:8000; }
      }
