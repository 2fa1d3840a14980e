#!/bin/sh
# Runs a command with docker, docker-buildx and docker-compose on the PATH: with-clients.sh COMMAND…
# Unless all are there, they are installed from conda-forge into the target directory. Debian's are too old.
set -eu

has() { command -v "$1" >/dev/null; }
has_clients() { has docker && has docker-buildx && has docker-compose; }

prefix="$(realpath -m "${CARGO_TARGET_DIR:-target}/clients")"
has_clients || PATH="$prefix/bin:$PATH"
if ! has_clients; then
    if ! has micromamba; then
        echo "error: put docker, docker-buildx and docker-compose on the PATH, or micromamba, which installs them" >&2
        exit 1
    fi
    echo "installing docker, buildx and compose into $prefix"
    rm -rf "$prefix"
    micromamba create --quiet --yes --prefix "$prefix" --override-channels --channel conda-forge \
        'docker-cli>=29.5' 'docker-buildx>=0.34' 'docker-compose>=5.5'
fi
exec "$@"
