# What a preview changes in compose.yaml.
services:
  web:
    x-drover-routes: !override
      - {url: "https://${STACK:?}.${PREVIEW_DOMAIN:?}", port: 8000}
    deploy:
      replicas: 1

  db:
    volumes: !override [/var/lib/postgresql/data]
    deploy:
      x-drover-anonymous_volumes: disposable       # a named volume would outlast the stack
      placement: !reset null

  dump: !reset null

volumes: !reset null

secrets:
  db-password:
    name: preview-db-password
