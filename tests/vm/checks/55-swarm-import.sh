# Import of a service that Swarm's routing mesh (IPVS) publishes on two hosts. Each check continues the last.
source /mnt/lab.sh
export PATH=/mnt/dockerd:$PATH XTABLES_LIBDIR=/mnt/dockerd/xtables
# dockerd executes itself for each change of a namespace, which takes seconds under emulation.
readonly WAIT_SECONDS=500 POLL_SECONDS=5

# in_swarm HOST ARGUMENTS…
in_swarm() {
    on "$1" docker --host unix:///run/docker.sock "${@:2}"
}

# Succeeds if both hosts answer with this id of a service.
answers_as() {
    local address
    for address in $(<addresses); do
        expect_eq "$(curl -sS --max-time 5 "http://$address:8080")" "$1" || return
    done
}

# Prints a line for each request to an address, while the file `load` exists, and no longer than a check may take.
send_requests() {
    while [ -e load ] && [ $SECONDS -lt 600 ]; do
        curl -sS --fail --max-time 30 --rate 10/s "http://$1:8080/?[1-20]" 2>&1 || true
    done
}

runs_in_swarm() {
    expect_contains "$(in_swarm m1 service ps --no-trunc --format '{{.CurrentState}} {{.Error}}' web)" Running
}

has_no_redirect() {
    [[ $(on "$1" nft list tables) != *drover_redirect* ]]
}

test_swarm_starts_on_two_hosts() {
    touch /etc/hosts
    drover lab up --managers 1 --workers 1 --no-init
    drover lab ps --format '{{.Address}}' >addresses
    drover lab kill --daemon m1 w1
    local host
    for host in m1 w1; do
        on $host dockerd.sh
        in_swarm $host load --input /mnt/busybox.tar
    done
    # Emulation is too slow for the default.
    in_swarm m1 swarm init --advertise-addr eth0 --dispatcher-heartbeat 60s
    in_swarm w1 swarm join --token "$(in_swarm m1 swarm join-token --quiet worker)" "$(address_of m1 eth0):2377"

    expect_eq "$(in_swarm m1 node ls --quiet | wc -l)" 2
}

test_routing_mesh_of_swarm_serves_both_hosts() {
    in_swarm m1 service create --detach --no-resolve-image --name web --init --publish 8080:80 --env 'ID={{.Service.ID}}' \
        busybox sh -c 'echo $ID >index.html; exec httpd -f' >id-in-swarm

    wait_for runs_in_swarm
    wait_for answers_as "$(<id-in-swarm)"
    expect_contains "$(on w1 nsenter --net=/run/docker/netns/ingress_sbox cat /proc/net/ip_vs)" FWM
}

test_cluster_starts_beside_the_routing_mesh() {
    drover lab start m1 w1

    on m1 drover swarm init --advertise-addr eth0 --dispatcher-heartbeat 60s
    on w1 drover swarm join --token "$(on m1 drover swarm join-token --quiet worker)" "$(address_of m1 eth0):2378"

    wait_for on m1 drover node inspect w1
    wait_for on m1 drover swarm import prepare
    wait_for answers_as "$(<id-in-swarm)"
}

test_switch_with_overlap_fails_no_request() {
    local address id
    touch load
    for address in $(<addresses); do
        send_requests "$address" >"responses-$address" &
        wait_for test -s "responses-$address"
    done

    on m1 drover swarm import switch --accept-risk changed-placeholder --overlap web

    wait_for has_no_redirect m1
    wait_for has_no_redirect w1
    id=$(on m1 drover service inspect --format '{{.ID}}' web)
    rm load
    wait
    for address in $(<addresses); do
        uniq -c "responses-$address" >/dev/console
        expect_eq "$(uniq "responses-$address")" "$(<id-in-swarm)"$'\n'"$id"
    done
    answers_as "$id"
}

test_revert_returns_the_port_to_the_routing_mesh() {
    rm -f load

    on m1 drover swarm import revert web

    wait_for answers_as "$(<id-in-swarm)"
}

test_switch_without_overlap_takes_the_port_of_the_routing_mesh() {
    trap 'drover lab down' EXIT

    on m1 drover swarm import switch --accept-risk changed-placeholder web

    wait_for answers_as "$(on m1 drover service inspect --format '{{.ID}}' web)"
}
