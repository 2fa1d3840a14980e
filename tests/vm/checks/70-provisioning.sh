# `cluster create` on this machine, with systemd, sudo and ufw, and on servers of tests/empty-hosts. Each check continues the last.
source /mnt/tutorial.sh

# create_cluster USER
create_cluster() {
    create_on "$1@vm" root@m1 root@m2
}

add_node() {
    workstation drover node add --yes root@m3 <<<"$PASSWORD"
}

installation() {
    find /usr/local/bin /etc/drover /var/lib/drover /etc/systemd/system/drover.service 2>&1 || true
    ufw status
}

test_machine_becomes_a_server_without_drover() {
    become_server
    ufw allow 22/tcp
    ufw --force enable

    expect_eq "$(workstation ssh ops@vm 'command -v drover; uname -n')" vm
}

test_pebble_starts_on_the_workstation() {
    start_pebble
}

test_user_without_sudo_and_blocked_port_are_named_before_any_change() {
    local nft=("$DROVER_BIN" lab exec --name servers m2 -- nft) before
    before=$(installation)

    expect_failure create_cluster guest 2>without-sudo
    "${nft[@]}" 'table inet provider { chain input { type filter hook input priority 0; tcp dport 7946 drop; }; }'
    expect_failure create_cluster ops 2>blocked
    "${nft[@]}" delete table inet provider

    expect_contains "$(grep 'vm: ' without-sudo)" sudo
    expect_contains "$(<blocked)" "m2: 7946/tcp"
    expect_eq "$(installation)" "$before"
}

test_creation_is_interrupted_when_the_first_host_joins() {
    local line
    create_cluster ops | while read -r line; do
        echo "$line"
        [[ $line != \[*"m1: join"* ]] || kill -INT "$(<client.pid)"
    done

    test "${PIPESTATUS[0]}" != 0
    drover info --format '{{.Swarm.Cluster.ID}}' >cluster-id
}

test_cluster_is_created_with_systemd_sudo_and_ufw() {
    provision create_cluster ops

    expect_eq "$(workstation drover info --format '{{.Swarm.Cluster.ID}} {{.Swarm.Managers}}')" "$(<cluster-id) 3"
    expect_eq "$(systemctl is-enabled drover) $(systemctl is-active drover)" "enabled active"
    expect_contains "$(id --groups --name ops)" docker
    expect_contains "$(ufw status verbose)" "deny (incoming)"
    expect_eq "$(ufw status | awk '/^2377/ { print $3 }' | sort | xargs)" "$(<subnet).11 $(<subnet).12"
    expect_eq "$(wg show dwg0 peers | wc -l)" 2
}

test_cluster_gets_the_image_of_python() {
    drover load --input /mnt/python.tar
    drover tag python python:3.13-slim
}

test_cluster_gets_the_image_of_postgresql() {
    drover load --input /mnt/postgres.tar
    drover tag postgres postgres:17
}

test_tutorial_is_built_from_the_workstation() {
    deploy_tutorial
}

test_database_of_the_tutorial_becomes_healthy() {
    WAIT_SECONDS=$START_SECONDS wait_for has_task notes_db Running
}

test_migration_of_the_tutorial_completes() {
    WAIT_SECONDS=$START_SECONDS wait_for has_task notes_migrate Complete
}

test_tutorial_is_served_over_https_through_ufw() {
    local host
    WAIT_SECONDS=$START_SECONDS wait_for is_served

    wait_for request vm --data 'Buy milk'

    for host in vm m1 m2; do wait_for has_note $host; done
}

test_added_node_passes_the_ufw_of_a_manager() {
    provision add_node

    expect_contains "$(ufw status)" "$(<subnet).13"
    wait_for has_note m3
}

test_repeated_creation_restarts_and_erases_nothing() {
    local before
    state() { systemctl show --property MainPID drover && drover node ls --quiet && drover service ps --quiet notes_db; }
    before=$(state)

    provision create_cluster ops

    expect_eq "$(state)" "$before"
    wait_for has_note vm
    "$DROVER_BIN" lab down --name servers
}
