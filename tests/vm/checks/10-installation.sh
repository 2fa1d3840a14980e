# The package, on a host that ran Docker before.

test_package_starts_the_daemon_with_the_configuration_of_docker() {
    groupadd --system docker
    mkdir -p /etc/docker /srv/docker/overlay2
    cat >/etc/docker/daemon.json <<'JSON'
{
  "data-root": "/srv/docker",
  "hosts": ["fd://", "unix:///var/run/docker.sock"],
  "labels": ["rack=a"],
  "live-restore": true,
  "log-opts": {"max-size": "10m", "max-file": "2"},
  "storage-driver": "btrfs"
}
JSON
    # A link for the cluster, without a network behind it.
    mkdir -p /etc/systemd/network
    printf '[NetDev]\nName=eth0\nKind=dummy\n' >/etc/systemd/network/eth0.netdev
    printf '[Match]\nName=eth0\n[Network]\nAddress=192.0.2.10/24\nLinkLocalAddressing=no\n' >/etc/systemd/network/eth0.network
    systemctl enable --now systemd-networkd

    apt-get install --yes /mnt/drover.deb

    expect_eq "$(systemctl is-enabled drover) $(systemctl is-active drover)" "enabled active"
    expect_eq "$(docker info --format '{{.Labels}} {{.CgroupVersion}} {{len .Warnings}}')" "[rack=a] 2 1"
    expect_contains "$(drover info 2>&1)" '/etc/docker/daemon.json: "storage-driver": not supported'
    expect_eq "$(readlink /var/lib/drover)" /srv/docker/drover
    docker load --input /mnt/busybox.tar
}

test_package_has_its_files() {
    expect_eq "$(dpkg --verify drover)" ""
    expect_eq "$(systemd-analyze verify --man=no /lib/systemd/system/drover.{service,socket} 2>&1)" ""
    expect_contains "$(zcat /usr/share/man/man1/drover-service-create.1.gz)" replicas
    expect_contains "$(source /usr/share/bash-completion/completions/drover && complete -p drover)" drover
    expect_eq "$(sysctl -n net.ipv4.neigh.default.gc_thresh3)" 32768
    test -d /sys/module/vxlan
    test -s /usr/share/doc/drover/docs/start/installation.md
}

test_needrestart_leaves_the_daemon_running() {
    local daemon
    daemon=$(systemctl show --property MainPID --value drover)
    # As after an upgrade, the processes of the unit have a deleted binary.
    cp /usr/bin/drover /usr/bin/drover.new
    mv /usr/bin/drover.new /usr/bin/drover

    expect_contains "$(needrestart -l -r a 2>&1)" drover.service

    expect_eq "$(systemctl show --property MainPID --value drover)" "$daemon"
    systemctl restart drover
}

test_only_root_and_the_group_docker_reach_the_socket() {
    local ping=(curl --silent --unix-socket /var/run/docker.sock http://localhost/_ping)

    expect_eq "$(setpriv --reuid nobody --regid docker --clear-groups "${ping[@]}")" OK
    expect_failure setpriv --reuid nobody --regid nogroup --clear-groups "${ping[@]}"
}

test_lookup_of_a_name_loads_no_nss_module() {
    local daemon
    daemon=$(systemctl show --property MainPID --value drover)
    grep -E '^hosts:.* (myhostname|resolve)' /etc/nsswitch.conf

    expect_failure drover pull registry.test/web:1

    expect_eq "$(grep -c '\.so' "/proc/$daemon/maps")" 0
}
