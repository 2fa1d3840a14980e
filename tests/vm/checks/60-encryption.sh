# Encryption with the kernel's WireGuard on m1 and w1, and in user space on w2. Each check continues the last.
source /mnt/lab.sh

# Opens a connection from m1 to each worker, which stays busy. The echoes go to the files echoes-N.
open_connections() {
    local number
    for number in 1 2; do
        while printf 'overlay-marker%3000s\n' ''; do sleep 0.5; done |
            in_box m1 busybox nc "10.77.0.10$number" 7 >"echoes-$number" &
    done
}

has_more_lines() {
    [ "$(wc -l <"$1")" -gt "$2" ]
}

expect_open_connections() {
    local file
    for file in echoes-1 echoes-2; do
        wait_for has_more_lines $file $(($(wc -l <$file) + 2))
    done
}

# Prints the packets on the link of m1 to the file `capture`.
start_capture() {
    drover lab exec m1 -- tcpdump -lnA -i eth0 udp >capture 2>&1 &
    wait_for grep listening capture
}

expect_no_clear_text() {
    wait_for grep -F '.4790: ' capture
    expect_failure grep -F -m 3 -e overlay-marker -e '.4789: VXLAN' capture
}

public_key() {
    on m1 drover node inspect --format '{{.Description.Tunnel.PublicKey}}' "$1"
}

has_peers() {
    expect_eq "$(on m1 wg show dwg0 peers | sort)" "$(for node; do public_key "$node"; done | sort)"
}

has_tunnel() {
    expect_eq "$(wg show dwg0 listen-port)" 7790 && nft list table inet drover_tunnel
}

test_overlay_connects_three_hosts() {
    start_lab 2
    on m1 drover swarm update --data-path-encryption=false
    open_connections

    expect_open_connections
}

test_blocked_port_stops_the_switch_to_encryption() {
    on w2 ip tuntap add dwg0 mode tun
    on w1 nft 'table inet own { chain input { type filter hook input priority 0; udp dport 4790 drop; }; }'

    expect_contains "$(on m1 drover swarm update --data-path-encryption 2>&1)" "w1 on port 4790/udp"

    expect_open_connections
}

test_wireguard_of_the_kernel_and_in_user_space_work_together() {
    on w1 nft delete table inet own

    wait_for on m1 drover swarm update --data-path-encryption

    start_capture
    expect_eq "$(implementations m1 w1 w2)" "kernel kernel userspace"
    has_peers w1 w2
    expect_open_connections
    # Packets of the overlay's MTU.
    on w2 drover exec box ping -c 1 -W 60 -s 1362 10.77.0.101
    expect_no_clear_text
}

test_connections_survive_new_keys() {
    local before
    before=$(public_key m1)

    on m1 drover swarm update --rotate-data-path-keys

    expect_failure test "$(public_key m1)" = "$before"
    expect_eq "$(on m1 wg show dwg0 public-key)" "$(public_key m1)"
    has_peers w1 w2
    expect_open_connections
}

test_tunnel_outlives_the_daemon_and_its_deletion_leaks_nothing() {
    drover lab kill --daemon m1
    expect_open_connections

    on m1 ip route replace default via "$(address_of w1 eth0)"
    on m1 ip link delete dwg0
    in_box m1 bash -c 'echo overlay-marker >/dev/udp/10.77.0.101/7'
    drover lab start m1

    expect_open_connections
    expect_no_clear_text
}

test_connections_survive_switching_encryption_off_and_on() {
    wait_for on m1 drover swarm update --data-path-encryption=false

    expect_open_connections
    wait_for grep overlay-marker capture
    expect_failure on m1 ip link show dwg0

    on m1 drover swarm update --data-path-encryption
    expect_open_connections
}

test_removed_node_loses_its_tunnel() {
    trap stop_lab EXIT
    local ping=(on w1 busybox ping -c 1 -W 10 "$(address_of m1 dwg0)")
    drover lab kill --daemon w1
    "${ping[@]}"

    on m1 drover node rm --force w1

    wait_for has_peers w2
    expect_failure "${ping[@]}"
}

test_new_cluster_is_encrypted_under_systemd() {
    drover swarm init --advertise-addr 192.0.2.10 --data-path-encryption-port 7790

    wait_for has_tunnel
    wg show dwg0 public-key >public-key
    request_reboot
}

test_tunnel_returns_after_a_reboot_and_goes_with_the_package() {
    wait_for has_tunnel
    expect_eq "$(wg show dwg0 public-key)" "$(cat public-key)"

    apt-get remove --yes drover

    expect_failure ip link show dwg0
    expect_eq "$(nft list tables)$(ip route show table all 198.19.0.0/16)" ""
}
