# `cluster create` on this machine, with systemd, sudo and ufw, and on servers of tests/empty-hosts. Each check continues the last.
export DROVER_BIN=/opt/client/usr/bin/drover
readonly HOSTS=/var/lib/drover-lab/servers/hosts PASSWORD=checks POLL_SECONDS=15 START_SECONDS=1500
WAIT_SECONDS=300
trap '[ $? = 0 ] || print_diagnostics 2>&1 | cut -c -300' EXIT

print_diagnostics() {
    local command
    for command in 'node ls' 'stack ps --no-trunc notes' 'route ls' 'service logs --tail 3 notes_'{db,migrate,web} why; do
        timeout 30 "$DROVER_BIN" $command 2>&1 | tr -s ' ' | head -n 20
    done
    dmesg | grep -e 'UFW BLOCK' -e 'Out of memory' | tail -n 5
    tail -n 8 /proc/loadavg pebble.log "$HOSTS"/m*/daemon.log
}

workstation() {
    "$HOSTS/w1/workstation" "$@"
}

# create_cluster USER
create_cluster() {
    # Emulation is too slow for the default heartbeat.
    workstation sh -c 'echo $$ >client.pid; exec "$@"' sh drover cluster create --yes --dispatcher-heartbeat 60s \
        --acme-directory "https://$(<subnet).101:14000/dir" --acme-ca pebble.crt prod "$1@vm" root@m1 root@m2 <<<"$PASSWORD"
}

add_node() {
    workstation drover node add --yes root@m3 <<<"$PASSWORD"
}

# provision COMMAND…: repeats a command once if only its final network check has failed, which has 90 s for each step.
provision() {
    if "$@" 2>errors; then return; fi
    cat errors >&2
    grep -q 'The hosts have joined' errors && "$@"
}

# request HOST FLAGS…
request() {
    workstation curl -sSf --max-time 120 --cacert root.pem --connect-to "::$1:" "${@:2}" https://notes.test
}

has_note() {
    expect_contains "$(request "$1")" "1. Buy milk"
}

# Orders can time out while images are unpacked, and the pause after the fourth failure is 15 minutes.
is_served() {
    if request vm; then return; fi
    if drover route ls --format json | grep -E 'next attempt within ([2-9]|[0-9]{2})'; then
        drover route renew --detach notes.test
    fi
    return 1
}

has_task() {
    expect_contains "$(drover service ps --format '{{.CurrentState}} {{.Error}}' "$1")" "$2"
}

installation() {
    find /usr/local/bin /etc/drover /var/lib/drover /etc/systemd/system/drover.service 2>&1 || true
    ufw status
}

test_machine_becomes_a_server_without_drover() {
    local user
    apt-get purge --yes drover
    rm -rf /etc/docker /var/lib/drover
    dpkg-deb --extract /mnt/drover.deb /opt/client
    echo '127.0.0.1 localhost vm' >/etc/hosts
    "$DROVER_BIN" lab up --name servers --no-daemons --managers 3 --workers 1
    /mnt/empty-hosts/up.sh servers
    sed -n 's/\.101 w1$//p' "$HOSTS/w1/hosts" >subnet
    echo "$(<subnet).254 vm notes.test" | tee --append "$HOSTS"/*/hosts
    echo "vm $(</etc/ssh/ssh_host_ed25519_key.pub)" >>"$HOSTS/w1/user/.ssh/known_hosts"
    for user in ops guest; do
        useradd --create-home --base-dir /srv $user
        chpasswd <<<"$user:$PASSWORD"
        install -D --mode 644 "$HOSTS/w1/user/.ssh/key.pub" /srv/$user/.ssh/authorized_keys
    done
    usermod --append --groups sudo ops
    systemctl start ssh
    ufw allow 22/tcp
    ufw --force enable

    expect_eq "$(workstation ssh ops@vm 'command -v drover; uname -n')" vm
}

test_pebble_starts_on_the_workstation() {
    local address
    address=$(<subnet).101
    openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=pebble -addext "subjectAltName=IP:$address" -out pebble.crt -keyout pebble.key
    cat >pebble.json <<JSON
{"pebble": {"listenAddress": "$address:14000", "managementListenAddress": "$address:15000",
            "certificate": "pebble.crt", "privateKey": "pebble.key", "httpPort": 80, "tlsPort": 443}}
JSON

    workstation env PEBBLE_VA_NOSLEEP=1 pebble -config pebble.json &>pebble.log &

    wait_for workstation curl -sSf --cacert pebble.crt --output root.pem "https://$address:15000/roots/0"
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
    cp -r /mnt/notes .
    sed -i -e 's,http://notes.localhost,https://notes.test,' -e 's/node.role == manager/node.hostname == vm/' notes/compose.yaml
    # Under emulation, starts and copies of images take minutes. pg_isready has a timeout of its own, 3 s by default.
    sed -i -e 's/start_period: 1m/start_period: 1h/' -e 's/pg_isready,/& --timeout=120,/' \
        -e 's/^\( *\)start_interval: 1s/\1start_interval: 1m\n\1interval: 5m\n\1timeout: 3m/' \
        -e 's/max_attempts: 2, delay: 1s/max_attempts: 10, delay: 15s/' notes/compose.yaml
    sed -i 's/connect_timeout=10/connect_timeout=100/' notes/*.py
    openssl rand -hex 16 | workstation drover secret create db-password -

    workstation drover stack deploy --build --detach -c notes/compose.yaml notes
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
