#!/usr/bin/env bash
# Checks deploy/packages.txt in a minimal root of Debian: minimal-root.sh SUITE [without-docker|with-docker]…
# Each set must install, each of its programs must run, no service may be enabled, and no package removed.
# By default it checks both cases. It needs root and mmdebstrap, and downloads about 1 GB.
set -euo pipefail

cd "$(dirname "${BASH_SOURCE[0]}")/../.."

fail() { echo "FAILED: $*" >&2 && exit 1; }

packages() { dpkg-query --show --showformat '${db:Status-Status} ${Package}\n' | sed -n 's/^installed //p' | sort; }

# Prints everything by which something is started at a boot, at a login or on a schedule.
enabled() {
    shopt -s nullglob
    find /etc/systemd /etc/rc?.d /etc/cron* /var/spool/cron* /usr/lib/systemd/system/*.wants ! -type d | sort
}

# stand_in PACKAGE PROGRAM FIELD…: installs a package that has the relations of one of Docker's.
stand_in() {
    install -D /bin/true "/tmp/$1/usr/bin/$2"
    mkdir "/tmp/$1/DEBIAN"
    printf '%s\n' "Package: $1" 'Version: 99' 'Architecture: all' 'Maintainer: none' 'Description: stand-in' "${@:3}" >"/tmp/$1/DEBIAN/control"
    dpkg-deb --build "/tmp/$1" >/dev/null
    dpkg --install "/tmp/$1.deb" >/dev/null
}

# Installs what conflicts with the packages of the tests.
install_conflicting_packages() {
    stand_in docker-ce-cli docker 'Conflicts: docker.io, docker-cli'
    stand_in containerd.io containerd 'Conflicts: containerd, runc' 'Provides: containerd, runc'
    apt-get update -qq
    apt-get install -qq busybox &>/dev/null
}

# run COMMAND…: runs it as a test does, but without a network.
run() { unshare --net --pid --fork --mount-proc timeout 120 tests/runner.sh "$@" </dev/null; }

expect() {
    local output
    output=$(run sh -ec "$1" 2>&1) || fail "$1"$'\n'"$output"
}

# Not all programs know --help, but only the shell, the dynamic linker and signals cause a status from 124 to 254.
check_programs() {
    local program output
    for program in $(awk -v set="$1" '!/^#/ && ("," $3 ",") ~ ("," set ",") { for (i = 4; i <= NF; i++) print $i }' deploy/packages.txt); do
        output=$(run "$program" --help 2>&1) || (($? < 124 || $? == 255)) || fail "$program does not run: $output"
    done
}

# Checks the programs that need more than their libraries: modules, helpers, data or a user.
# shellcheck disable=SC2016 # For the inner shell.
check_files_of_tests() {
    expect '/usr/bin/python3 -c "import docker, jsonschema, msgpack, requests, seccomp"'
    expect 'ldd "$(command -v busybox)" 2>&1 | grep "not a dynamic"'
    expect 'fish --no-config -c "functions --query fish_prompt"'
    expect 'truncate -s 8M /tmp/disk; mkfs.ext4 -q /tmp/disk'
    expect 'echo "module(load=\"imuxsock\") action(type=\"omfile\" file=\"/tmp/log\")" >/tmp/rsyslog.conf
        rsyslogd -N 1 -f /tmp/rsyslog.conf'
    expect 'ip link set lo up; ssh-keygen -q -t ed25519 -N "" -f /tmp/key
        sshd -f /dev/null -h /tmp/key -o AuthorizedKeysFile=/tmp/key.pub -o StrictModes=no -o PidFile=none -o ListenAddress=127.0.0.1
        ssh -F none -i /tmp/key -o StrictHostKeyChecking=no -o ConnectionAttempts=30 127.0.0.1 true'
    expect 'ip link set lo up; chromedriver --port=9515 >/dev/null &
        curl -sS --fail-with-body --retry 30 --retry-connrefused http://127.0.0.1:9515/session --json \
            "{\"capabilities\": {\"alwaysMatch\": {\"goog:chromeOptions\": {\"args\": [\"--headless=new\", \"--no-sandbox\"]}}}}"'
}

# check_in_root CASE
check_in_root() {
    local sets='demo package vm test bench arm64' set before_packages before_enabled
    if [ "$1" = with-docker ]; then
        install_conflicting_packages
        sets='vm test'
    fi
    before_packages=$(packages) before_enabled=$(enabled)

    for set in $sets; do
        make --silent "packages-$set"
        [ -z "$(make --silent "packages-$set")" ] || fail "the set $set is provided a second time"
        check_programs "$set"
        [ "$set" != test ] || check_files_of_tests
        [ "$set" != vm ] || expect 'echo quit | qemu-system-x86_64 -accel tcg -nodefaults -display none -monitor stdio'
    done

    diff <(echo "$before_enabled") <(enabled) || fail "services were enabled"
    ! packages | comm -13 - <(echo "$before_packages") | grep . || fail "these packages were removed"
    [ "$1" != with-docker ] || expect '[ "$(command -v docker)" = /usr/bin/docker ]'
}

if [ "${1:-}" = --in-root ]; then
    check_in_root "$2"
    exit
fi

suite=${1:?name a release of Debian, such as bookworm or trixie}
shift
[ $# -gt 0 ] || set -- without-docker with-docker
for case; do [[ $case =~ ^with(out)?-docker$ ]] || fail "$case is neither without-docker nor with-docker"; done
mkdir -p "${CARGO_TARGET_DIR:-target}"
work=$(mktemp -d -p "$(realpath "${CARGO_TARGET_DIR:-target}")" minimal-root.XXXXXX)
trap 'rm -rf --one-file-system "$work"' EXIT

# The root reaches the mirror as this machine does.
apt-config dump | grep -E '^Acquire::(https?::Proxy|Check-)' >"$work/apt.conf" || true
mmdebstrap --quiet --variant=minbase --format=directory --include=make --aptopt="$work/apt.conf" \
    --dpkgopt=force-unsafe-io "$suite" "$work/base"
mkdir "$work/base/drover"
cp --parents Makefile deploy/packages.{sh,txt} tests/{runner,scripts/minimal-root}.sh "$work/base/drover"
cp --remove-destination /etc/resolv.conf /etc/hosts "$work/base/etc/"

for case; do
    cp -a "$work/base" "$work/$case"
    # The root must be a mount point, so that programs can have mount namespaces in it.
    # shellcheck disable=SC2016 # For the inner shell.
    unshare --mount --pid --fork --kill-child sh -ec 'mount --bind "$0" "$0"; mount -t proc proc "$0/proc"; mount --rbind /dev "$0/dev"
        exec chroot "$0" env -i HOME=/root PATH=/usr/bin:/bin:/usr/sbin:/sbin /drover/tests/scripts/minimal-root.sh --in-root "$1"' "$work/$case" "$case"
    echo "ok: $suite, $case"
    rm -rf --one-file-system "${work:?}/$case"
done
