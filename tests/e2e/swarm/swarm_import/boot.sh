#!/bin/sh
# Replaces bin/drover of a lab's host. The daemon reads Docker's daemon.json, as an installed one does. If the
# directory of the host has the program `before-drover`, that runs first.
set -eu

if [ "$1" = daemon ]; then
    dir=$(dirname "$(dirname "$0")")
    mount --bind "$dir/etc-docker" /etc/docker
    # The daemon looks for the file of a stopped dockerd in the directories of the system.
    mountpoint -q /usr/local/sbin || { mount -t tmpfs tmpfs /usr/local/sbin && : >/usr/local/sbin/dockerd; }
    [ ! -e "$dir/before-drover" ] || DROVER_HOST="unix://$dir/drover.sock" "$dir/before-drover"
    # The arguments have no spaces.
    # shellcheck disable=SC2046
    set -- $(echo "$*" | sed -E 's/--(config-file|metrics-addr) [^ ]+//g')
fi
exec "$0.binary" "$@"
