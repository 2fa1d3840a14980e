# The tutorial on a single server with 1 GB of memory, and firewalld in its default configuration. Each check continues the last.
source /mnt/tutorial.sh

# get NAME URL: requests it from a task.
get() {
    drover service create --quiet --name "$1" --mode replicated-job --restart-condition none drover/whoami --get "$2"
}

test_small_server_has_firewalld_with_its_own_table() {
    become_server
    start_pebble

    systemctl start firewalld

    test "$(awk '/^MemTotal/ { print $2 }' /proc/meminfo)" -le $((1024 * 1024))
    expect_eq "$(swapon --show)" ""
    wait_for firewall-cmd --state
    expect_contains "$(nft list table inet firewalld)" "flags owner"
}

test_cluster_is_created_behind_firewalld() {
    provision create_on ops@vm --advertise-addr 192.0.2.10 | tee created

    expect_contains "$(<created)" "Cluster prod is ready"
    expect_eq "$(firewall-cmd --get-zone-of-interface drover0)" drover-bridges
    test -s /etc/needrestart/conf.d/drover.conf
}

test_tasks_reach_the_outside_but_not_the_ports_of_their_host() {
    ip netns add outside
    ip link add outside type veth peer eth0 netns outside
    ip address add 198.51.100.1/24 dev outside
    ip link set outside up
    ip -netns outside address add 198.51.100.2/24 dev eth0
    ip -netns outside link set eth0 up
    echo hello >index.html
    ip netns exec outside busybox httpd -p 8000
    busybox httpd -p 8000

    get outside http://198.51.100.2:8000/
    expect_failure get host http://198.51.100.1:8000/

    drover service rm outside host
}

test_command_of_the_doctor_lets_another_bridge_pass_firewalld() {
    local get=(drover run --rm --network own drover/whoami --get http://198.51.100.2:8000/) command
    drover network create own
    expect_failure "${get[@]}"

    command=$({ drover network doctor 2>&1 || true; } | grep -o 'firewall-cmd [^`]*--new-zone[^`]*' | sed -n 1p)
    bash -c "$command"

    wait_for "${get[@]}"
    drover network rm own
}

test_small_server_gets_the_images() {
    drover load --input /mnt/python.tar
    drover tag python python:3.13-slim
    drover load --input /mnt/postgres.tar
    drover tag postgres postgres:17
}

test_tutorial_is_built_on_the_small_server() {
    deploy_tutorial

    WAIT_SECONDS=$START_SECONDS wait_for has_task notes_migrate Complete
}

test_tutorial_is_served_over_https_through_firewalld() {
    WAIT_SECONDS=$START_SECONDS wait_for is_served

    wait_for request vm --data 'Buy milk'

    wait_for has_note vm
    expect_failure grep firewall <<<"$(drover why --format '{{.Kind}}' || true)"
}

test_small_server_has_not_run_out_of_memory() {
    expect_eq "$(grep oom_kill /proc/vmstat)" "oom_kill 0"
}
