# An API behind a route. Before each of its versions, a job appends that version and a secret to a file in a volume,
# which another service publishes.
x-with-volume: &with-volume
  image: localhost:5000/busybox
  init: true
  volumes: ["records:/records"]
  deploy:
    placement: {constraints: [node.hostname == w1]}
    update_config: {monitor: 1s}
    rollback_config: {monitor: 1s}

services:
  api:
    image: drover/whoami
    environment: {VERSION: "${VERSION}"}
    routes:
      - {url: "http://lab", port: 8080}
    depends_on:
      migrate: {condition: service_completed_successfully}
    deploy:
      replicas: 2
      update_config: {order: start-first, parallelism: 0, monitor: 1s}
      rollback_config: {order: start-first, parallelism: 0, monitor: 1s}

  migrate:
    <<: *with-volume
    command: [sh, -c, "echo ${VERSION} $$(cat /run/secrets/token) >> /records/versions"]
    secrets: [token]

  records:
    <<: *with-volume
    command: httpd -f -p 8081 -h /records
    ports: ["8081:8081"]

volumes:
  records:

secrets:
  token: {external: true}
