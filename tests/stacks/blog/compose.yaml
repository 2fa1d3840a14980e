# A blog's database, and a dump of it every night on the same node.
services:
  db:
    image: mariadb
    environment:
      MARIADB_ROOT_PASSWORD: ${BLOG_PASSWORD:-not-a-secret}
      MARIADB_DATABASE: blog
    volumes: ["db:/var/lib/mysql"]
    tmpfs: ["/tmp:size=64m"]
    ulimits: {nofile: {soft: 4096, hard: 8192}}
    healthcheck:
      test: mariadb-admin ping -h 127.0.0.1 --silent
      interval: 5s
      retries: 60
    deploy: &home
      placement: {constraints: ["node.labels.disk == ssd"]}
      restart_policy: {condition: any, delay: 2s}

  dump:
    image: cron
    volumes:
      - db:/from:ro
      - dumps:/to
    configs:
      - source: nightly
        target: /etc/cron.d/nightly
        mode: 0644
    deploy: *home

volumes:
  db:
  dumps: {labels: {keep: "yes"}}

configs:
  nightly:
    content: |
      0 3 * * * root tar -C /from -czf /to/$$(date +\%F).tar.gz .
