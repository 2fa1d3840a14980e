# A shop: pages and an API on one published port, and a database with a volume and a secret.
x-small: &small
  resources:
    limits: {cpus: "0.5", memory: 256M}

services:
  web:
    image: nginx
    ports: ["${SHOP_PORT:?say where the shop listens}:80"]
    networks: [front]
    environment:
      COLOUR: ${SHOP_COLOUR:-red}
    configs:
      - source: pages
        target: /etc/nginx/templates/default.conf.template
    healthcheck:
      test: curl -fs http://127.0.0.1/health
      interval: 1s
      start_interval: 200ms
      start_period: 20s
    deploy:
      <<: *small
      replicas: 2

  api:
    image: drover/whoami
    networks:
      front: {aliases: [prices]}
      back:
    deploy: *small

  db:
    image: postgres
    # The image wants the password in its environment; a secret is a file.
    entrypoint: ["sh", "-c", "POSTGRES_PASSWORD=$$(cat /run/secrets/db-password) exec /docker-entrypoint.sh postgres"]
    networks: [back]
    secrets: [db-password]
    volumes: [data:/var/lib/postgresql/data]
    shm_size: 128m
    stop_grace_period: 30s
    healthcheck:
      test: [CMD, pg_isready, -U, postgres]
      interval: 1s
      start_interval: 200ms
      start_period: 5m
    deploy:
      placement:
        constraints: [node.role == manager]

networks:
  front:
  back:
    internal: true

volumes:
  data:

secrets:
  db-password:
    file: ./db-password.txt

configs:
  pages:
    content: |
      server {
          listen 80;
          location = /health { return 200 ok; }
          location / { default_type text/plain; return 200 'a $${COLOUR} shop'; }
          location /prices { proxy_pass http://prices:8080; }
      }
