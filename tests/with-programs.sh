#!/bin/sh
# Runs a command with programs that Debian lacks, or has in old versions: with-programs.sh clients|deny COMMAND…
# Unless all are on the PATH, they are installed from conda-forge into the target directory.
set -eu

case $1 in
clients) programs='docker docker-buildx docker-compose traefik' packages='docker-cli>=29.5 docker-buildx>=0.34 docker-compose>=5.5 traefik=3.7' ;;
deny) programs=cargo-deny packages='cargo-deny=0.19' ;;
*) echo "error: $1 is neither clients nor deny" >&2 && exit 2 ;;
esac
prefix="$(realpath -m "${CARGO_TARGET_DIR:-target}/$1")"
shift

has() { for program; do command -v "$program" >/dev/null || return; done; }

has $programs || PATH="$prefix/bin:$PATH"
if ! has $programs; then
    if ! has micromamba; then
        echo "error: the PATH needs $programs, or micromamba for the installation" >&2
        exit 1
    fi
    echo "installing $programs into $prefix"
    rm -rf "$prefix"
    micromamba create --quiet --yes --prefix "$prefix" --override-channels --channel conda-forge $packages
fi
exec "$@"
