# Containers on a host with systemd and cgroup v2 only.

# Prints the systemd unit of a container.
scope_of() {
    echo "drover-$(docker inspect -f '{{.Id}}' "$1").scope"
}

test_limits_and_device_rules_survive_reloads_of_systemd() {
    expect_eq "$(docker info -f '{{.CgroupDriver}} {{.CgroupVersion}}')" "systemd 2"
    docker run -d --name limited --memory 64m --pids-limit 20 --cpus 0.5 --cpu-shares 512 --cpuset-cpus 0 \
        busybox sleep 1000
    local dir
    dir=$(cgroup_of limited)
    expect_eq "$dir" "/sys/fs/cgroup/system.slice/$(scope_of limited)/container"
    expect_eq "$(cat "$dir/../cpu.weight")" 20
    docker update --memory 96m --memory-swap 96m --cpu-shares 2048 limited

    systemctl daemon-reload
    systemctl daemon-reexec

    expect_eq "$(cd "$dir" && cat memory.max pids.max cpu.max cpuset.cpus ../cpu.weight | xargs)" \
        "100663296 20 50000 100000 0 79"
    expect_contains "$(docker exec limited sh -c 'mknod /kmsg c 1 11; head -c 1 /kmsg' 2>&1)" "Operation not permitted"
    docker rm -f limited
    wait_for test ! -e "${dir%/container}"
}

test_cgroup_parent_is_a_slice_or_a_path() {
    local own="docker run --rm --cgroupns host"
    expect_contains "$($own --cgroup-parent shop-web.slice busybox cat /proc/self/cgroup)" \
        "0::/shop.slice/shop-web.slice/drover-"
    expect_contains "$($own --cgroup-parent /docker/buildx busybox cat /proc/self/cgroup)" "0::/docker/buildx/"
    expect_contains "$($own --cgroup-parent 'no good.slice' busybox true 2>&1)" "in no good.slice: "
}

test_privileged_container_nests_cgroups_and_accepts_exec() {
    docker run -d --name nested --privileged busybox sh -c \
        'cd /sys/fs/cgroup; mkdir init; echo $$ >init/cgroup.procs; echo +memory +pids >cgroup.subtree_control; exec sleep 1000'
    local dir
    dir=$(cgroup_of nested)
    dir=${dir%/init}
    wait_for grep -q memory "$dir/cgroup.subtree_control"

    expect_eq "$(docker exec nested cat /proc/self/cgroup)" "0::/init"

    expect_failure test -e /sys/fs/cgroup/init
    docker rm -f nested
    wait_for test ! -e "$dir"
}

# systemd stops the scopes in the same way when the host shuts down.
test_stopped_scope_gives_its_container_the_stop_signal_and_can_start_again() {
    docker run -d --name graceful --stop-signal USR1 busybox sh -c \
        'trap "exit 5" USR1; trap "exit 6" TERM; echo ready; while :; do sleep 0.1; done'
    local scope
    scope=$(scope_of graceful)
    wait_for sh -c 'docker logs graceful | grep -q ready'
    expect_contains "$(systemctl show -p Before "$scope")" drover.service

    systemctl stop "$scope"

    expect_eq "$(docker wait graceful)" 5
    docker start graceful
    docker restart -t 0 graceful
    expect_eq "$(systemctl is-active "$scope")" active
    docker rm -f graceful
}

test_block_io_is_limited_by_device() {
    local disk
    disk=$(lsblk --nodeps --noheadings --paths --output NAME --exclude 2,11 | head -1)
    docker run -d --name throttled --device-read-bps "$disk:3mb" --device-write-iops "$disk:77" busybox sleep 1000

    expect_contains "$(cat "$(cgroup_of throttled)/io.max")" "rbps=3145728 wbps=max riops=max wiops=77"
    docker rm -f throttled
}

test_container_logs_to_the_journal_and_can_start_again() {
    docker run --name journaled --log-driver journald busybox echo hello

    wait_for sh -c 'journalctl -o cat CONTAINER_NAME=journaled | grep -qx hello'
    # The scope has ended with the forwarder, so that its name is free.
    docker start --attach journaled
    docker rm journaled
}
