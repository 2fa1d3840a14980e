services:
  web:
    image: example.com/web:1
    container_name: site
    command: [serve, "", "$$HOME", "*"]
    entrypoint: /start.sh
    environment: {A: "1", A1: "True", EMPTY: "", mode: "8"}
    labels: {tier: web, x-empty: ""}
    depends_on: {job: {condition: service_completed_successfully}}
    links: ["agent:monitor"]
    healthcheck: {test: check, interval: 1m30s, timeout: 1500us, retries: 2, start_period: 2h, start_interval: 1s}
    ports:
      - 127.0.0.1:81:80
      - 9000-9001
      - {target: 53, published: 53, protocol: udp, mode: host, name: dns}
      - {target: 82, published: 82, app_protocol: http, host_ip: "::1"}
    routes: [{url: "https://a.test", port: 80, certificate: key}]
    networks: {back: {aliases: [www], driver_opts: {a: b}, ipv4_address: 10.9.0.53}, default: {}, shared: {}}
    volumes:
      - /anonymous
      - other:/other:ro
      - slot:/slot
      - data:/data
      - {source: data, target: /sub, consistency: cached, volume: {nocopy: true, subpath: a, labels: {a: b}}}
      - {type: bind, source: /, target: /a, bind: {propagation: rslave, create_host_path: true, recursive: disabled}}
      - {type: bind, source: /b, target: /b, read_only: true, bind: {recursive: writable}}
      - {type: bind, source: /c, target: /c, read_only: true, bind: {recursive: readonly, propagation: rprivate}}
      - {type: tmpfs, target: /d, tmpfs: {size: 1m, mode: 01777}}
      - {type: image, source: "files:1", target: /e, read_only: true, image: {subpath: etc}}
    tmpfs: ["/run:size=1m,mode=700,exec,uid=1", /tmp]
    shm_size: 128m
    secrets: [key, {source: key, target: second, uid: "1", gid: "2", mode: 0400}]
    configs: [site]
    hostname: "web-{{.Task.Slot}}"
    extra_hosts: ["mail:10.1.2.3", "mail:::1", "a:host-gateway"]
    dns: [10.1.1.2, 10.1.1.1]
    dns_opt: ["timeout:1"]
    dns_search: example.com
    user: "10:10"
    group_add: [audio, "7"]
    working_dir: /srv
    tty: true
    stdin_open: true
    init: false
    read_only: true
    stop_signal: SIGINT
    stop_grace_period: 0s
    logging: {driver: json-file, options: {max-size: 1m}}
    cap_add: [NET_ADMIN]
    cap_drop: [ALL]
    sysctls: {net.core.somaxconn: 1024}
    ulimits: {nofile: {soft: 5, hard: 6}, core: 0, memlock: -1}
    oom_score_adj: -100
    security_opt: [no-new-privileges, seccomp=unconfined, apparmor=unconfined]
    platform: linux/arm64
    mem_swappiness: 0
    memswap_limit: 2g
    devices: [{source: /dev/fuse, permissions: r}]
    deploy:
      replicas: 0
      placement: {constraints: [node.role != manager], preferences: [spread: node.labels.rack], max_replicas_per_node: 1}
      resources:
        limits: {cpus: "0.123456789", memory: 1g, pids: 9}
        reservations:
          memory: 5000001
          generic_resources: [discrete_resource_spec: {kind: ssd, value: 2}]
          devices: [{capabilities: [gpu], count: 1}]
      restart_policy: {delay: 0s, max_attempts: 3, window: 2m}
      update_config: {parallelism: 0, delay: 1s, order: start-first, monitor: 2s, max_failure_ratio: 0.1, failure_action: rollback}
      rollback_config: {}
  job:
    image: job
    entrypoint: []
    command: run
    scale: 2
    restart: "no"
    network_mode: none
    healthcheck: {disable: true}
    mem_limit: 8m
    mem_reservation: 6m
    memswap_limit: -1
    pids_limit: 5
  agent:
    image: agent
    privileged: true
    gpus: [device_ids: ["0"]]
    security_opt: [apparmor=docker-default]
    deploy: {mode: global, endpoint_mode: dnsrr}
  cleanup:
    image: job
    network_mode: host
    deploy: {mode: global-job, schedule: "0 3 * * *"}
networks:
  back:
    attachable: true
    internal: true
    labels: {a: b}
    driver_opts: {com.docker.network.driver.mtu: 1400}
    ipam:
      options: {a: b}
      config: [{subnet: 10.9.0.0/24, ip_range: 10.9.0.128/25, gateway: 10.9.0.2, aux_addresses: {printer: 10.9.0.9}}]
  shared: {external: true, name: back}
volumes:
  data: {driver: local, driver_opts: {type: nfs, o: addr=10.1.1.1, device: ":/data"}}
  other: {external: true, name: data}
  slot: {name: "{{.Service.Name}}-{{.Task.Slot}}"}
secrets:
  key: {content: confidential}
configs:
  site: {content: "a $$b\n\n  c\n", labels: {a: b}, template_driver: golang}
