# Containers and their limits.

test_limits_are_applied_and_updated() {
    docker run --detach --name limited --memory 64m --pids-limit 20 --cpus 0.5 --cpuset-cpus 0 busybox sleep 1000
    local cgroup
    cgroup=$(cgroup_of limited)

    expect_eq "$(cd "$cgroup" && echo $(cat memory.max pids.max cpu.max cpuset.cpus))" "67108864 20 50000 100000 0"
    docker update --memory 96m --memory-swap 96m limited
    expect_eq "$(cd "$cgroup" && echo $(cat memory.max memory.swap.max))" "100663296 0"
    expect_contains "$(docker stats --no-stream --format '{{.MemUsage}}' limited)" "/ 96MiB"
    expect_eq "$(docker inspect --format '{{.HostConfig.LogConfig.Config}}' limited)" "map[max-file:2 max-size:10m]"
    docker rm --force limited
    test ! -e "$cgroup"
}

test_paused_container_is_frozen() {
    docker run --detach --name paused busybox sleep 1000
    local events
    events=$(cgroup_of paused)/cgroup.events

    docker pause paused
    expect_contains "$(cat "$events")" "frozen 1"
    docker unpause paused
    expect_eq "$(docker exec paused echo running)" running
    docker rm --force paused
}

test_container_that_exceeds_its_memory_is_killed() {
    expect_failure docker run --name oom --memory 20m --memory-swap 20m busybox tail /dev/zero

    expect_eq "$(docker inspect --format '{{.State.OOMKilled}} {{.State.ExitCode}}' oom)" "true 137"
    docker rm oom
}

test_only_granted_devices_can_be_opened() {
    local numbers
    numbers=$(tr : ' ' </sys/block/vda/dev)
    docker run --detach --name devices --device /dev/vdb:/dev/granted:r busybox sleep 1000
    systemctl daemon-reload

    expect_eq "$(docker exec devices sh -c 'head -c 512 /dev/granted | wc -c')" 512
    expect_contains "$(docker exec devices sh -c ': >/dev/granted' 2>&1)" "not permitted"
    expect_contains "$(docker exec devices sh -c "mknod /dev/other b $numbers && head -c 1 /dev/other" 2>&1)" "not permitted"
    docker rm --force devices
}

test_image_of_the_daemon_runs_containers() {
    docker load --input /mnt/drover.tar
    docker run --detach --name inner --privileged --volume /mnt/busybox.tar:/busybox.tar:ro drover
    wait_for docker exec inner drover info

    docker exec inner drover load --input /busybox.tar
    expect_eq "$(docker exec inner drover run --rm --memory 32m busybox cat /sys/fs/cgroup/memory.max)" 33554432
    docker stop -t 60 inner
    expect_eq "$(docker inspect --format '{{.State.ExitCode}}' inner)" 0
    docker rm --volumes inner
    docker rmi drover
}

test_overlay_works_beside_a_link_with_the_name_of_its_device() {
    ip link add vx0 type dummy
    docker swarm init --advertise-addr eth0 --dispatcher-heartbeat 60s
    docker network create --driver overlay --attachable --subnet 10.77.0.0/24 beside

    expect_contains "$(docker run --rm --network beside busybox ip address)" "10.77.0."
    docker swarm leave --force
    ip link delete vx0
}

test_vlan_parent_exists_while_a_network_needs_it() {
    ip link add trunk0 up type dummy
    ip link add link trunk0 name trunk0.31 up type vlan id 31
    docker network create --driver macvlan --subnet 192.0.2.0/25 --opt parent=trunk0.30 created
    docker network create --driver macvlan --subnet 192.0.2.128/25 --opt parent=trunk0.31 existing

    expect_contains "$(ip -details link show trunk0.30)" "802.1Q id 30"
    expect_contains "$(docker run --rm --network created busybox ip address)" "192.0.2.2/25"
    ip link delete trunk0.30
    wait_for ip link show trunk0.30
    docker network rm created existing
    expect_failure ip link show trunk0.30
    ip link show trunk0.31
    ip link delete trunk0
}
