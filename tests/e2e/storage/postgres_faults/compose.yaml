services:
  db:
    image: postgres
    # The client of the test has no password. A lab does not lose the page cache, so that fsync would only cost time.
    entrypoint:
      - sh
      - -c
      - >-
        echo 'host all all all trust' >/tmp/hba.conf &&
        exec /docker-entrypoint.sh postgres -c hba_file=/tmp/hba.conf -c fsync=off
    environment:
      POSTGRES_PASSWORD: unused
    ports:
      - 5432:5432
    volumes:
      - data:/var/lib/postgresql/data
    deploy:
      restart_policy:
        delay: 1s

volumes:
  data:
