# A server with as few rights as it can have.
services:
  pages:
    image: busybox
    command: [httpd, -f, -p, "8080", -h, /srv]
    ports:
      - {target: 8080, published: 8089, protocol: tcp, mode: ingress}
    user: "1000:1000"
    read_only: true
    tmpfs: ["/tmp:size=1m,mode=1777"]
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    init: true
    working_dir: /tmp
    ulimits: {nofile: 1024, nproc: 64}
    sysctls: {net.core.somaxconn: "512"}
    configs:
      - {source: page, target: /srv/index.html, mode: 0444}
    secrets:
      - {source: key, target: key, uid: "1000", gid: "1000", mode: 0400}
    healthcheck:
      test: [CMD, wget, -q, -O, /dev/null, "http://127.0.0.1:8080/"]
      interval: 1s
      retries: 3
    logging: {driver: json-file, options: {max-size: 1m}}
    deploy:
      replicas: 2
      labels: {tier: strict}
      resources:
        limits: {cpus: "0.25", memory: 16M, pids: 32}
        reservations: {memory: 8M}

configs:
  page: {content: "${PAGE:-few rights}\n"}

secrets:
  key: {environment: STRICT_KEY}
