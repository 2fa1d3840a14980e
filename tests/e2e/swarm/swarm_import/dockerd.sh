#!/bin/sh
# Starts dockerd on the host of a lab on which this script runs, and waits until it answers at /run/docker.sock.
# Arguments are further flags of dockerd. Its files are in the directory of the host: `docker` is the data root,
# `etc-docker` is mounted on /etc/docker, and `dockerd.log` is the log.
set -eu

dir=$(dirname "${DROVER_HOST#unix://}")
[ "$(findmnt -n -o SOURCE /run | tail -1)" = drover-lab ] || { echo "not on the host of a lab" >&2; exit 1; }
for program in dockerd containerd runc iptables; do
    command -v $program >/dev/null || { echo "the PATH lacks $program: run \`make packages-test\`" >&2; exit 1; }
done

mkdir -p "$dir/etc-docker" /etc/docker
[ -f "$dir/etc-docker/daemon.json" ] || echo "{\"data-root\": \"$dir/docker\"}" >"$dir/etc-docker/daemon.json"
mountpoint -q /etc/docker || mount --bind "$dir/etc-docker" /etc/docker
# The daemon looks for the file of a stopped dockerd in the directories of the system.
mountpoint -q /usr/local/sbin || { mount -t tmpfs tmpfs /usr/local/sbin && : >/usr/local/sbin/dockerd; }

# The containerd that dockerd would start writes to /opt of the machine.
if [ ! -S /run/containerd/containerd.sock ]; then
    printf 'version = 2\ndisabled_plugins = ["io.containerd.grpc.v1.cri", "io.containerd.internal.v1.opt"]\n' >/run/containerd.toml
    setsid containerd --config /run/containerd.toml --root "$dir/containerd" </dev/null >>"$dir/dockerd.log" 2>&1 &
    timeout 60 sh -c 'until [ -S /run/containerd/containerd.sock ]; do sleep 0.05; done'
fi

# Tasks would ask Docker Hub for images that the tests have loaded.
export DOCKER_SERVICE_PREFER_OFFLINE_IMAGE="${DOCKER_SERVICE_PREFER_OFFLINE_IMAGE-1}"
# Containers below the cgroup of the host end with it.
cgroup=$(dirname "$(sed -n 's/^0:://p' /proc/self/cgroup)")
setsid dockerd --containerd /run/containerd/containerd.sock --exec-opt native.cgroupdriver=cgroupfs \
    --cgroup-parent "$cgroup/docker" "$@" </dev/null >>"$dir/dockerd.log" 2>&1 &
until curl -sf -m 5 -o /dev/null --unix-socket /run/docker.sock http://localhost/_ping; do
    kill -0 $! 2>/dev/null || { tail "$dir/dockerd.log" >&2; exit 1; }
    sleep 0.1
done
