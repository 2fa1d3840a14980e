services:
  web:
    image: ${IMAGE}
    build: .
    stop_signal: SIGKILL
    healthcheck:
      test: [CMD, bash, -c, 'exec 3<>/dev/tcp/127.0.0.1/8000 && printf "GET / HTTP/1.0\r\n\r\n" >&3 && grep 200 <&3']
      start_period: 60s
      start_interval: 100ms
    deploy:
      replicas: ${REPLICAS}
      # Swarm's virtual IPs need IPVS, which the kernel may lack.
      endpoint_mode: dnsrr
      placement: {constraints: [node.hostname != w4]}
      update_config: {order: start-first, parallelism: 0, monitor: 1s}
