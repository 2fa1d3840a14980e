# Functions for checks that run `cluster create` and the tutorial from a workstation.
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

# provision COMMAND…: repeats a command once if only its final network check has failed, which has 90 s for each step.
provision() {
    if "$@" 2>errors; then return; fi
    cat errors >&2
    grep -q 'The hosts have joined' errors && "$@"
}

# Removes the package, and starts sshd, the workstation and further servers.
become_server() {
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
}

start_pebble() {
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

deploy_tutorial() {
    cp -r /mnt/notes .
    sed -i -e 's,http://notes.localhost,https://notes.test,' -e 's/node.role == manager/node.hostname == vm/' notes/compose.yaml
    # Under emulation, starts and copies of images take minutes. pg_isready has a timeout of its own, 3 s by default.
    sed -i -e 's/start_period: 1m/start_period: 1h/' -e 's/pg_isready,/& --timeout=120,/' \
        -e 's/^\( *\)start_interval: 1s/\1start_interval: 1m\n\1interval: 5m\n\1timeout: 3m/' \
        -e 's/max_attempts: 2, delay: 1s/max_attempts: 10, delay: 15s/' notes/compose.yaml
    sed -i 's/connect_timeout=10/connect_timeout=100/' notes/*.py
    openssl rand -hex 16 | workstation drover secret create db-password -

    workstation drover stack deploy --detach -c notes/compose.yaml notes
}

# create_on HOST…
create_on() {
    # Emulation is too slow for the default heartbeat.
    workstation sh -c 'echo $$ >client.pid; exec "$@"' sh drover cluster create --yes --dispatcher-heartbeat 60s \
        --acme-directory "https://$(<subnet).101:14000/dir" --acme-ca pebble.crt prod "$@" <<<"$PASSWORD"
}
