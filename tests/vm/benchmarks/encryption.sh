# TCP between containers of an encrypted cluster, compared with VXLAN over a WireGuard link that is configured by hand:
# cargo xtask vm --release tests/vm/benchmarks/encryption.sh
source /mnt/lab.sh

readonly ROUNDS=21

# create_host NUMBER PEER: a host on the bridge `plain` with a container, without any nftables rule.
create_host() {
    ip netns add "host-$1"
    ip netns add "box-plain$1"
    ip link add "plain$1" up master plain type veth peer eth0 netns "host-$1"
    ip -netns "host-$1" -batch - <<COMMANDS
address add 198.51.100.$1/24 dev eth0
link set eth0 up
link add wg0 up mtu 1440 type wireguard
address add 198.19.0.$1/16 dev wg0
link add br0 up type bridge
link add vx0 up mtu 1390 master br0 type vxlan id 1 local 198.19.0.$1 remote 198.19.0.$2 dstport 4789
link add box up mtu 1390 master br0 type veth peer eth0 mtu 1390 netns box-plain$1
COMMANDS
    ip netns exec "host-$1" wg set wg0 listen-port 4790 private-key "key-$1" \
        peer "$(wg pubkey <"key-$2")" endpoint "198.51.100.$2:4790" allowed-ips "198.19.0.$2/32"
    in_box "plain$1" ip address add "10.77.0.$((99 + $1))/24" dev eth0
    in_box "plain$1" ip link set eth0 up
}

# Prints the kbit/s from the container of a host to that of its peer.
throughput() {
    in_box "$1" iperf3 --client 10.77.0.101 --time 3 --format k | awk '/receiver/ { print $7 }' | grep .
}

# summarize TITLE EXPRESSION: prints the median and the quartiles over all rounds to the console.
summarize() {
    awk "{ print $2 }" rounds | sort -g | awk -v title="$1" '{ v[NR] = $1 } END {
        printf "%s: %.2f (quartiles %.2f and %.2f)\n", title, v[(NR + 1) / 2], v[(NR + 3) / 4], v[(3 * NR + 1) / 4]
    }' >/dev/ttyS0
}

test_both_paths_use_the_wireguard_of_the_kernel() {
    start_lab 1
    expect_eq "$(implementations m1 w1)" "kernel kernel"

    ip link add plain up type bridge
    wg genkey >key-1
    wg genkey >key-2
    create_host 1 2
    create_host 2 1
    in_box w1 iperf3 --server --daemon
    in_box plain2 iperf3 --server --daemon
    wait_for throughput m1
    wait_for throughput plain1
}

test_throughput_is_measured_in_alternating_rounds() {
    local drover plain
    for _ in $(seq $ROUNDS); do
        drover=$(throughput m1)
        plain=$(throughput plain1)
        echo "$drover $plain" >>rounds
    done
    summarize "Drover, Mbit/s" '$1 / 1000'
    summarize "by hand, Mbit/s" '$2 / 1000'
    summarize ratio '$1 / $2'
}
