#!/bin/sh
# Runs a command with DROVER_CADVISOR, the path of cAdvisor: with-cadvisor.sh COMMAND…
# The first run unpacks the package of Debian 11 into the target directory; Debian 12 has none. That build has no cloud
# providers, and so asks no metadata service.
set -eu

version=0.38.7
dir=$(realpath -m "${CARGO_TARGET_DIR:-$(dirname "$0")/../../target}/cadvisor-$version")
export DROVER_CADVISOR="$dir/cadvisor"

apt_of_suite() {
    apt-get -qq -o APT::Sandbox::User="$(id -un)" -o Dir::Etc::sourcelist="$PWD/sources.list" -o Dir::Cache="$PWD" \
        -o Dir::Etc::sourceparts=/nonexistent -o Dir::State::lists="$PWD/lists" -o Dir::State::status=/dev/null "$@"
}

if [ ! -x "$DROVER_CADVISOR" ]; then (
    mkdir -p "$dir"
    work=$(mktemp -d "$dir/apt.XXXXXX")
    trap 'rm -rf "$work"' EXIT
    cd "$work"
    mkdir -p lists/partial
    keyring=/usr/share/keyrings/debian-archive-keyring.gpg
    echo "deb [signed-by=$keyring target=Packages] ${DEBIAN_MIRROR:-http://deb.debian.org/debian} bullseye main" >sources.list
    apt_of_suite update
    apt_of_suite download cadvisor
    dpkg-deb --extract "cadvisor_$version"*.deb root
    mv root/usr/bin/cadvisor "$DROVER_CADVISOR"
) fi
exec "$@"
