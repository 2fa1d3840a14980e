# A service and containers through an upgrade, a reboot and the removal of the package. Each check continues the last.

serves() {
    curl --silent --fail --max-time 10 http://127.0.0.1:8080/
}

sees_client_address() {
    expect_contains "$(curl --silent --max-time 10 http://192.0.2.10:8080/)" "client: 192.0.2.10:"
}

has_replicas() {
    expect_eq "$(docker service ls --format '{{.Replicas}}')" 2/2
}

# Prints the head of the response to a request on descriptor 3.
request_on_open_connection() {
    local line
    printf 'HEAD / HTTP/1.1\r\nHost: web\r\n\r\n' >&3
    while read -r -t 120 line <&3 || ! echo "read ended with status $?"; do
        [ "$line" != $'\r' ] || break
        echo "$line"
    done
}

container_pids() {
    docker inspect --format '{{.Name}} {{.State.Pid}}' $(docker ps --quiet) | sort
}

test_service_answers_at_its_published_port() {
    docker swarm init --advertise-addr 192.0.2.10
    docker network create --driver overlay backend
    docker service create --detach --name web --network backend --replicas 2 --publish 8080:8080 drover/whoami

    wait_for has_replicas
    wait_for serves
}

test_service_sees_the_address_of_its_client() {
    wait_for sees_client_address
}

test_upgrade_keeps_containers_and_connections() {
    mkdir -p /srv/own && echo kept >/srv/own/file
    docker volume create --opt type=none --opt o=bind --opt device=/srv/own own
    docker network create local
    docker run --detach --name echo --restart always --network local --volume own:/own busybox \
        sh -c 'trap "echo stopped >>/own/signals; exit" TERM; sleep 100000 & wait'
    local pids daemon
    pids=$(container_pids) daemon=$(systemctl show --property MainPID drover)
    exec 3<>/dev/tcp/127.0.0.1/8080
    expect_contains "$(request_on_open_connection)" "HTTP/1.1 200"

    apt-get install --yes --reinstall /mnt/drover.deb

    expect_failure test "$(systemctl show --property MainPID drover)" = "$daemon"
    expect_contains "$(request_on_open_connection)" "HTTP/1.1 200"
    wait_for has_replicas
    expect_eq "$(container_pids)" "$pids"
    expect_eq "$(docker exec echo cat /own/file)" kept
    serves
}

test_invalid_configuration_is_reported_and_keeps_the_running_daemon() {
    local daemon
    daemon=$(systemctl show --property MainPID drover)
    echo '{"log-opts": {"max-size": "lots"}}' >/etc/drover/daemon.json

    expect_contains "$(dpkg-reconfigure drover 2>&1)" '/etc/drover/daemon.json: "log-opts"'

    expect_eq "$(systemctl show --property MainPID drover)" "$daemon"
    rm /etc/drover/daemon.json
    request_reboot
}

test_service_and_containers_return_after_a_reboot() {
    wait_for has_replicas
    wait_for serves

    expect_eq "$(docker exec echo cat /own/signals)" stopped
}

test_removal_stops_everything_and_keeps_the_data() {
    apt-get remove --yes drover

    expect_failure pgrep --list-full --full 'drover|sleep 100000'
    expect_eq "$(ls /sys/class/net | xargs)" "eth0 lo"
    expect_eq "$(nft list tables)" ""
    expect_failure grep drover /proc/mounts /sys/kernel/security/apparmor/profiles
    expect_eq "$(sysctl -n net.ipv4.ip_forward)" 0
    expect_eq "$(find /run /sys/fs/cgroup -maxdepth 2 \( -name '*drover*' -o -name docker.sock \))" ""

    # The data is found without the configuration of Docker too.
    rm /etc/docker/daemon.json
    apt-get install --yes /mnt/drover.deb
    wait_for has_replicas
    expect_eq "$(docker exec echo cat /own/file)" kept
}

test_purge_keeps_only_volumes_and_the_files_of_others() {
    docker volume create rows
    echo kept >/var/lib/drover/volumes/rows/_data/file

    apt-get purge --yes drover

    expect_eq "$(ls -A /var/lib/drover/) $(cat /var/lib/drover/volumes/rows/_data/file)" "volumes kept"
    rm -rf "$(readlink -e /var/lib/drover)" /var/lib/drover
    expect_eq "$(find / -xdev -name '*drover*' -not -path '/var/log/*')" ""
    expect_failure pgrep --list-full --full drover
    expect_eq "$(cat /srv/own/file) $(ls /srv/docker)" "kept overlay2"
}

test_installation_without_any_configuration_runs_containers() {
    apt-get install --yes /mnt/drover.deb
    drover load --input /mnt/busybox.tar

    expect_eq "$(drover run --rm busybox echo hello)" hello
    expect_eq "$(drover info --format '{{.DockerRootDir}} {{len .Warnings}}')" "/var/lib/drover 0"
}
