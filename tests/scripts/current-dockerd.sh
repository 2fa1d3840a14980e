#!/bin/sh
# Runs a command with dockerd 28, which Debian's stable releases lack: current-dockerd.sh COMMAND…
# The first run unpacks it with containerd and runc into the target directory, and installs nothing on the machine.
# DROVER_CURRENT_DOCKERD names the directory of the programs; set it to use others. That directory is not put on the PATH,
# because other tests need the dockerd of deploy/packages.txt.
set -eu

suite=forky major=28
packages='docker.io containerd runc tini-static libc6 libseccomp2'
mirror=${DEBIAN_MIRROR:-http://deb.debian.org/debian}

fail() { echo "error: $*" >&2 && exit 1; }
[ $# -gt 0 ] || { echo "usage: $0 COMMAND…" >&2 && exit 2; }
[ -z "${DROVER_CURRENT_DOCKERD:-}" ] || exec "$@"

dir=$(realpath -m "${CARGO_TARGET_DIR:-$(dirname "$0")/../../target}/current-dockerd")
request="$dir $suite $major $packages"

apt_of_suite() {
    apt-get -qq -o APT::Sandbox::User="$(id -un)" -o Dir::Etc::sourcelist="$dir/apt/sources.list" \
        -o Dir::Etc::sourceparts=/nonexistent -o Dir::State::lists="$dir/apt/lists" -o Dir::Cache="$dir/apt/cache" \
        -o Dir::State::status="$dir/apt/status" "$@"
}

unpack() (
    mkdir -p apt/lists/partial apt/cache/archives/partial
    cd apt
    : >status
    echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror $suite main" >sources.list
    apt_of_suite update
    # shellcheck disable=SC2086 # One word per package.
    apt_of_suite download $packages
    apt-get -qq -o APT::Sandbox::User="$(id -un)" download patchelf
    for archive in *.deb; do dpkg-deb --extract "$archive" ../root; done
)

unpacked_path() {
    find "$dir/root/usr" -type f -executable -name "$1" | grep -m 1 . || fail "no package contains $1"
}

link_programs() {
    # runc needs the C library of its suite. It executes itself, so a script that starts the dynamic linker would not do.
    linker=$(unpacked_path 'ld-linux-*') runc=$(unpacked_path runc)
    root/usr/bin/patchelf --set-interpreter "$linker" "$runc"
    root/usr/bin/patchelf --force-rpath --set-rpath "${linker%/*}" "$runc"
    mkdir bin
    for program in dockerd docker-proxy containerd containerd-shim-runc-v2 ctr runc; do
        ln -s "$(unpacked_path $program)" bin/$program
    done
    ln -s "$(unpacked_path tini-static)" bin/docker-init
}

mkdir -p "$dir"
(
    flock 9
    cd "$dir"
    [ "$(cat request 2>/dev/null)" != "$request" ] || exit 0
    echo "unpacking dockerd of Debian $suite into $dir" >&2
    rm -rf request apt root bin
    unpack
    link_programs
    rm -rf apt
    case $(bin/dockerd --version) in
    "Docker version $major."*) echo "$request" >request ;;
    *) fail "$suite has no dockerd $major that runs here; set DEBIAN_MIRROR to a snapshot, or DROVER_CURRENT_DOCKERD" ;;
    esac
) 9>"$dir/lock"

export DROVER_CURRENT_DOCKERD="$dir/bin"
exec "$@"
