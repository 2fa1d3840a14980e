# The stack of `make demo`. Its image is built into Drover, so it needs no registry.
services:
  web:
    image: drover/whoami
    command: [--request-time, 100ms]   # a replica serves 10 requests per second
    ports:
      - {published: 8081, target: 8080, app_protocol: http}
    depends_on: [api]
    deploy:
      replicas: 2
      x-drover-max_concurrency: 1               # further requests wait in the proxy

  api:                                 # reachable only within the stack, as http://api:8080
    image: drover/whoami
