# One door in front of three services, each in a file of its own.
include:
  - services/compose.yaml

services:
  door:
    image: nginx
    ports:
      - target: 80
        published: 8082
        app_protocol: http
    configs:
      - source: routes
        target: /etc/nginx/conf.d/default.conf
    deploy:
      mode: global

configs:
  routes:
    content: |
      server {
          listen 80;
          location /users { proxy_pass http://users:8080; }
          location /orders { proxy_pass http://orders:8080; }
          location /search { proxy_pass http://search:8080; }
      }
