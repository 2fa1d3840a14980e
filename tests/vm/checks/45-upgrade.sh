# `drover upgrade` under systemd, with socket activation and autolock.

test_upgrade_command_replaces_the_daemon_within_its_unit() {
    systemctl stop drover
    systemctl start drover.socket drover
    docker swarm init --advertise-addr 192.0.2.10 --autolock
    docker run --detach --name kept busybox sleep 100000
    local daemon container
    daemon=$(systemctl show --value --property MainPID drover)
    container=$(docker inspect --format '{{.State.Pid}}' kept)
    cp /usr/bin/drover /root/other && echo >>/root/other
    wait_for drover upgrade /usr/bin/drover

    expect_contains "$(drover upgrade /root/other --allow-quorum-loss 2>&1)" "belongs to a Debian package"
    drover upgrade /root/other --allow-quorum-loss --overwrite-package --timeout 10m

    cmp /root/other "/proc/$daemon/exe"
    expect_eq "$(systemctl show --value --property MainPID drover) $(systemctl is-active drover)" "$daemon active"
    expect_eq "$(docker inspect --format '{{.State.Pid}}' kept)" "$container"
    expect_eq "$(docker run --rm busybox echo hello)" hello

    docker rm --force kept
    docker swarm leave --force
    systemctl stop drover.socket drover
    mv /usr/bin/drover.previous /usr/bin/drover
    rm /root/other
    systemctl start drover
}

# Prints the number of attempts, since an emulated host can be too slow to store an announcement in time.
restart_announcements() {
    journalctl --sync
    journalctl --boot --unit drover | grep --count --extended-regexp 'announced? the restart' || true
}

test_restart_of_the_unit_is_announced_unlike_a_stop() {
    docker swarm init --advertise-addr 192.0.2.10
    local before
    before=$(restart_announcements)

    systemctl stop drover
    systemctl start drover
    expect_eq "$(restart_announcements)" "$before"
    systemctl restart drover
    expect_eq "$(restart_announcements)" "$((before + 1))"

    docker swarm leave --force
}
