#!/bin/sh
# Replaces bin/drover of a lab's host. The daemon reads Docker's daemon.json, as an installed one does. If the
# directory of the host has the program `before-drover`, that runs first.
set -eu

if [ "$1" = daemon ]; then
    dir=$(dirname "$(dirname "$0")")
    mount --bind "$dir/etc-docker" /etc/docker
    [ ! -e "$dir/before-drover" ] || DROVER_HOST="unix://$dir/drover.sock" "$dir/before-drover"
    # The arguments have no spaces.
    # shellcheck disable=SC2046
    set -- $(echo "$*" | sed -E 's/--(config-file|metrics-addr) [^ ]+//g')
fi
exec "$0.binary" "$@"
