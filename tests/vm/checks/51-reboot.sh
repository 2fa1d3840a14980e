# A reboot interrupts a migration beside PostgreSQL. Both exit with 0 on their stop signals.

query() {
    docker exec "$(docker ps --quiet --filter name=shop_db)" psql --username postgres --tuples-only --no-align --command "$1"
}

has_steps() {
    expect_eq "$(query 'SELECT step FROM steps' | xargs)" "$1"
}

# Prints the causes of the ended tasks of a service, newest first.
causes() {
    drover inspect --type task $(drover service ps --quiet "$1") | sed -n 's/.*"Cause": "\(.*\)".*/\1/p' | xargs
}

is_released() {
    test -n "$(docker ps --quiet --filter name=shop_web)"
}

test_image_of_postgresql_is_loaded() {
    docker load --input /mnt/postgres.tar
}

test_migration_begins_beside_postgresql() {
    docker swarm init --advertise-addr 192.0.2.10
    cat >/tmp/shop.yaml <<'YAML'
services:
  db:
    image: postgres
    environment: {POSTGRES_PASSWORD: secret}
    volumes: ["data:/var/lib/postgresql/data"]
    restart: on-failure
  migrate:
    image: postgres
    environment: {PGHOST: db, PGUSER: postgres, PGPASSWORD: secret}
    # A job that exits with 0 on the stop signal is repeated only with a number of attempts.
    restart: on-failure:3
    command:
      - sh
      - -c
      - |
        trap 'exit 0' INT
        # A shell runs a trap only after its foreground command, which can outlast the grace period.
        (
          until psql -c "CREATE TABLE IF NOT EXISTS steps (step text); INSERT INTO steps VALUES ('begin')"; do sleep 2; done
          until psql -c "INSERT INTO steps SELECT 'end' FROM permission"; do sleep 2; done
        ) &
        wait
  web:
    image: busybox
    command: sleep 100000
    depends_on: {migrate: {condition: service_completed_successfully}}
volumes: {data: {}}
YAML

    drover stack deploy --detach --resolve-image never --compose-file /tmp/shop.yaml shop

    WAIT_SECONDS=480 POLL_SECONDS=5 wait_for has_steps begin
    request_reboot
}

test_reboot_neither_ends_postgresql_nor_completes_the_migration() {
    WAIT_SECONDS=300 POLL_SECONDS=5 wait_for has_steps "begin begin"
    expect_eq "$(causes shop_db) $(causes shop_migrate)" "host-shutdown host-shutdown"
    expect_contains "$(drover service ps --no-trunc shop_migrate)" "result unknown"
    expect_failure is_released

    query 'CREATE TABLE permission AS SELECT 1'

    wait_for is_released
    has_steps "begin begin end"
    docker swarm leave --force
}
