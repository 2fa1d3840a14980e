# A node whose tasks use all of its memory or CPU time.

# Prints the process ids of the daemon, the proxy and the store of sockets.
node_pids() {
    systemctl show --value -p MainPID drover
    pgrep --full '^[^ ]+ dataplane '
}

proxy_answers() {
    curl -fsS --max-time 30 --output /dev/null http://192.0.2.10:8080
}

oom_kills() {
    sed -n 's/^oom_kill //p' /proc/vmstat
}

has_hogs() {
    [ "$(pgrep --count --exact dd)" = "$1" ]
}

# start_hogs REPLICAS SCRIPT
start_hogs() {
    # The check stands for a client on another host. With the weight of a container, each of its commands would take a minute.
    systemctl set-property --runtime checks.service CPUWeight=1000
    trap remove_hogs EXIT
    drover service create --detach --no-resolve-image --name hog --replicas "$1" --stop-signal KILL busybox sh -c "$2"
}

remove_hogs() {
    drover service rm hog
    wait_for has_hogs 0
    systemctl set-property --runtime checks.service CPUWeight=100
}

# Prints what changes if the node goes down or loses a process, even for a moment.
node_state() {
    node_pids
    drover node inspect --format '{{.Status.State}} {{.Version.Index}}' self
    drover service ps --quiet witness
}

# Sends requests for longer than the timeout of heartbeats.
proxy_keeps_answering() {
    local end=$((SECONDS + 40))
    while [ $SECONDS -lt $end ]; do
        proxy_answers
        sleep 1
    done
}

test_processes_of_the_node_take_precedence_over_containers() {
    local pid pids
    docker swarm init --advertise-addr 192.0.2.10
    drover service create --detach --name witness --publish 8080:8080 drover/whoami
    wait_for proxy_answers

    pids=$(node_pids)
    for pid in $pids; do
        expect_eq "$(cat "/proc/$pid/"{oom_score_adj,cgroup} | xargs)" "-500 0::/system.slice/drover.service"
        grep -E '^VmLck:\s+[1-9]' "/proc/$pid/status"
    done
    expect_eq "$(cat /sys/fs/cgroup/system.slice/drover.service/{cpu.weight,memory.swap.max} | xargs)" "1000 0"
    docker run -d --name scored busybox sleep 1000
    expect_eq "$(docker exec scored cat /proc/{1,self}/oom_score_adj | xargs)" "0 0"
    pid=$(head -n 1 "$(cgroup_of scored)/../shim/cgroup.procs")
    expect_eq "$(cat "/proc/$pid/oom_score_adj")" -500
    docker rm -f scored
}

test_node_stays_ready_while_tasks_exhaust_its_cpus() {
    local before
    before=$(node_state)

    start_hogs 8 'for _ in 1 2 3 4; do /bin/dd if=/dev/zero of=/dev/null & done; wait'
    wait_for has_hogs 32

    proxy_keeps_answering
    expect_eq "$(node_state)" "$before"
}

test_node_stays_ready_while_tasks_exhaust_its_memory() {
    local before kills quarter_kib
    before=$(node_state) kills=$(oom_kills)
    quarter_kib=$(awk '/^MemTotal:/ { print int($2 / 4) }' /proc/meminfo)

    start_hogs 5 "while :; do /bin/dd if=/dev/zero of=/dev/null bs=${quarter_kib}k; done"
    while [ "$(oom_kills)" = "$kills" ]; do
        proxy_answers
        sleep 1
    done

    proxy_keeps_answering
    expect_eq "$(node_state)" "$before"
}

test_daemon_lowers_its_oom_score_without_the_unit() {
    local settings=/run/systemd/system/drover.service.d score
    docker swarm leave --force
    mkdir -p $settings
    printf '[Service]\nOOMScoreAdjust=0\n' >$settings/oom.conf
    systemctl daemon-reload

    systemctl restart drover

    score=$(cat "/proc/$(systemctl show --value -p MainPID drover)/oom_score_adj")
    rm -r $settings
    systemctl daemon-reload
    expect_eq "$score" -500
}
