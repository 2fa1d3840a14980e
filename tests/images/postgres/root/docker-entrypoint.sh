#!/bin/sh
# Makes the database in the volume when it is empty, then becomes the server, as the user postgres.
set -eu

if [ "${1:-}" != postgres ]; then exec "$@"; fi
as_postgres() { setpriv --reuid=postgres --regid=postgres --init-groups "$@"; }

mkdir -p "$PGDATA" /run/postgresql
chown postgres:postgres "$PGDATA" /run/postgresql
chmod 0700 "$PGDATA"
if [ ! -s "$PGDATA/PG_VERSION" ]; then
    if [ -n "${POSTGRES_PASSWORD_FILE:-}" ]; then POSTGRES_PASSWORD=$(cat "$POSTGRES_PASSWORD_FILE"); fi
    if [ -z "${POSTGRES_PASSWORD:-}" ]; then
        echo 'Error: Database is uninitialized and superuser password is not specified: set POSTGRES_PASSWORD' >&2
        exit 1
    fi
    secret=$(mktemp)
    printf '%s\n' "$POSTGRES_PASSWORD" >"$secret"
    # After the write: with fs.protected_regular, not even root may write to a file of another user in /tmp.
    chown postgres "$secret"
    as_postgres initdb --username="${POSTGRES_USER:-postgres}" --pwfile="$secret" \
        --auth-local=trust --auth-host=scram-sha-256 --no-sync
    rm "$secret"
    echo 'host all all all scram-sha-256' >>"$PGDATA/pg_hba.conf"
    if [ -d /docker-entrypoint-initdb.d ]; then
        as_postgres pg_ctl --wait --options="-c listen_addresses=''" start
        for script in /docker-entrypoint-initdb.d/*.sql; do
            as_postgres psql -v ON_ERROR_STOP=1 -U "${POSTGRES_USER:-postgres}" -d postgres -f "$script"
        done
        as_postgres pg_ctl --wait stop
    fi
fi
exec setpriv --reuid=postgres --regid=postgres --init-groups "$@" -c listen_addresses='*'
