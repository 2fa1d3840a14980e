# Functions for checks with several hosts.

# on HOST COMMAND…
on() {
    drover lab exec "$1" -- "${@:2}"
}

# start_lab WORKERS: starts m1 and workers. Each has a container `box` on one overlay, at 10.77.0.100 and upwards.
start_lab() {
    local host number=100
    touch /etc/hosts
    drover lab up --managers 1 --workers "$1"
    # Emulation is too slow for the default.
    on m1 drover swarm update --dispatcher-heartbeat 60s
    on m1 drover network create --driver overlay --attachable --subnet 10.77.0.0/24 back
    for host in m1 $(seq --format 'w%g' "$1"); do
        on "$host" drover load --input /mnt/busybox.tar
        on "$host" drover run --detach --name box --network back --ip "10.77.0.$((number++))" busybox nc -ll -p 7 -e cat
        ip netns attach "box-$host" "$(on "$host" drover inspect --format '{{.State.Pid}}' box)"
    done
}

stop_lab() {
    find /run/netns -name "box-*" -printf "netns delete %f\n" | ip -batch -
    drover lab down
}

# in_box HOST COMMAND…: runs a program of the machine in the network namespace of a host's container.
in_box() {
    nsenter --net="/run/netns/box-$1" "${@:2}"
}

# implementations NODE…
implementations() {
    on m1 drover node inspect --format '{{.Description.Tunnel.Implementation}}' "$@" | xargs
}

# address_of HOST LINK
address_of() {
    on "$1" ip address show "$2" | grep -oP 'inet \K[\d.]+'
}
