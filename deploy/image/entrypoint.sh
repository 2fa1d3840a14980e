#!/bin/sh
# Runs the daemon in a privileged container, with these flags; or a command of the client, if the arguments are one.
set -eu

case ${1:--} in
-*) ;;
daemon) shift ;;
*) exec drover "$@" ;;
esac

# Namespaces and sockets of an earlier run of this container are invalid.
mkdir -p /run/drover
if ! mount -t tmpfs -o mode=755 tmpfs /run/drover; then
    echo "drover: the daemon needs a container with --privileged" >&2
    exit 1
fi
mount --make-rshared /

# In cgroup v2, only a cgroup without processes can enable controllers for its children. The root of the host has no
# cgroup.type, and is left as it is.
if [ -e /sys/fs/cgroup/cgroup.type ]; then
    mkdir -p /sys/fs/cgroup/daemon
    # Once they are enabled, `exec` joins this shell's cgroup. Until then, it may add processes at any time.
    for _ in $(seq 100); do
        for pid in $(cat /sys/fs/cgroup/cgroup.procs); do echo "$pid" >/sys/fs/cgroup/daemon/cgroup.procs || true; done
        if sed 's/[^ ][^ ]*/+&/g' /sys/fs/cgroup/cgroup.controllers >/sys/fs/cgroup/cgroup.subtree_control; then break; fi
    done 2>/dev/null
fi

# This shell stays PID 1: it reaps the shims that have exited, and stops the containers at the end.
drover daemon "$@" &
daemon=$!
trap 'kill "$daemon"' TERM INT
status=0
# A signal interrupts the wait.
while wait "$daemon" && status=0 || status=$?; kill -0 "$daemon" 2>/dev/null; do :; done
drover teardown "$@" || true
exit "$status"
