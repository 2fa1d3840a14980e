# pgbench adds each amount to four tables. Checkpoints make a copy of the live files inconsistent.
set -eu
export PGUSER=postgres POSTGRES_PASSWORD=test

/docker-entrypoint.sh postgres -c min_wal_size=32MB -c max_wal_size=32MB >&2 &
until pg_isready --quiet; do
    kill -0 $!
    sleep 0.2
done

if [ "$MODE" = load ]; then
    [ -e "$PGDATA/ready" ] || pgbench --initialize --quiet
    pgbench --no-vacuum --transactions 1
    touch "$PGDATA/ready"
    while sleep 1; do psql --quiet --command CHECKPOINT; done &
    exec pgbench --no-vacuum --client 2 --rate 20 --time 86400
fi

psql --no-align --tuples-only --command "
    SELECT CASE WHEN a = h AND t = h AND b = h THEN n::text ELSE concat_ws(' ', 'sums:', a, t, b, h) END
    FROM (SELECT sum(abalance) a FROM pgbench_accounts) accounts, (SELECT sum(tbalance) t FROM pgbench_tellers) tellers,
        (SELECT sum(bbalance) b FROM pgbench_branches) branches, (SELECT sum(delta) h, count(*) n FROM pgbench_history) history"
