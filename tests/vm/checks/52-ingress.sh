# Published ports on two hosts, with the kernel of the Debian release.
source /mnt/lab.sh

# sees_client ADDRESS: succeeds if the replica behind a host sees another address than that of a proxy.
sees_client() {
    curl -sS --max-time 10 "http://$1:8080" | grep '^client:' | grep -v ' 10.254.'
}

# Opens a connection through each host, while all proxies have only one source port.
connections_with_one_source_port_keep_the_client_address() (
    local port=$((10000 + SECONDS)) host address connection connections=()
    for host in m1 w1; do
        on $host sh -c "nsenter --net=\$(ls /run/drover/net/overlays/*) sysctl net.ipv4.ip_local_port_range='$port $port'" || return
    done
    for address in $(<addresses); do
        exec {connection}<>"/dev/tcp/$address/8080"
        connections+=("$connection")
        sleep 1
    done
    for connection in "${connections[@]}"; do
        printf 'GET / HTTP/1.0\r\n\r\n' >&"$connection"
        timeout 30 grep '^client:' <&"$connection" | grep -v ' 10.254.' || return
    done
)

test_two_proxies_connect_with_the_same_client_address_and_port() {
    local address
    trap 'drover lab down' EXIT
    touch /etc/hosts
    drover lab up --managers 1 --workers 1
    drover lab ps --format '{{.Address}}' >addresses
    # Emulation is too slow for the default.
    on m1 drover swarm update --dispatcher-heartbeat 60s
    on m1 drover service create --detach --publish 8080:8080 drover/whoami
    for address in $(<addresses); do
        wait_for sees_client "$address"
    done

    # A proxy uses its own address if the replica needs more than 100 ms, as it may under emulation.
    wait_for connections_with_one_source_port_keep_the_client_address
}

test_slow_download_ends_when_its_replica_is_gone() {
    local address status=0
    trap 'drover lab down' EXIT
    touch /etc/hosts
    drover lab up --managers 1 --workers 0
    address=$(drover lab ps --format '{{.Address}}')
    on m1 drover swarm update --dispatcher-heartbeat 60s
    on m1 drover load --input /mnt/busybox.tar
    on m1 drover service create --detach --no-resolve-image --name web --init --publish 8080:80 busybox \
        sh -c 'truncate -s 1G /file; exec httpd -f -h /'
    wait_for curl -fsS --max-time 10 --head "http://$address:8080/file"
    curl -sS --limit-rate 200k --max-time 240 --output download "http://$address:8080/file" &
    wait_for test -s download

    on m1 drover service scale --detach web=0

    wait $! || status=$?
    # The connection was closed or reset. A timeout would be 28.
    [[ $status = 18 || $status = 56 ]]
}
