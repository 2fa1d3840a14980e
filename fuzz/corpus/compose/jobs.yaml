# Work that ends: once on each node, and six pieces of which two are at work at a time.
services:
  prepare:
    image: busybox
    command: sh -c 'echo "$$NODE is prepared"'
    environment:
      NODE: "{{.Node.Hostname}}"
    deploy:
      mode: global-job

  resize:
    image: busybox
    # The second try of a piece that failed finds what the first left.
    command: sh -c 'echo "piece $$PIECE"; [ "$$PIECE" != 3 ] || [ -e /done/tried ] || { touch /done/tried; exit 1; }'
    environment:
      PIECE: "{{.Task.Slot}}"
      SIZE: ${SIZE:-small}
    volumes: [done:/done]
    deploy:
      mode: replicated-job
      replicas: 6
      placement: {constraints: [node.role == manager]}
      restart_policy: {condition: on-failure, delay: 100ms, max_attempts: 3}

volumes:
  done:
