#!/bin/bash
# Creates the data root of a release, and records what that release reports about it. See README.md.
# Usage, as root: tests/stored/create.sh BINARY FORMAT_VERSION [preset]
# `preset` selects the production preset of format 6.
set -euo pipefail

version=$2
output=$(dirname "$(realpath "$0")")/format-$version${3:+-preset}
work=$(mktemp -d)
# Hosts of a lab find the binary by this name.
install "$1" "$work/drover"
lab() { "$work/drover" lab "$1" --name stored "${@:2}"; }
on() { lab exec "$1" -- "${@:2}"; }
drover() { on m1 drover "$@"; }
wait_for() { for _ in {1..600}; do drover "${@:2}" | grep "$1" >/dev/null && return; sleep 0.1; done; return 1; }
host=/var/lib/drover-lab/stored/hosts/m1

lab up --managers 1 --workers 1 --no-init
trap 'lab down; rm -r "$work"' EXIT

on m1 "$(dirname "$output")/mount-busybox.sh"
# The subnet of a lab varies, so that the manager gets a second, fixed address.
on m1 ip address add 192.0.2.1/24 dev eth0
on w1 ip address add 192.0.2.2/24 dev eth0
drover swarm init --advertise-addr 192.0.2.1 --cert-expiry 175000h --snapshot-interval 10 --task-history-limit 7 \
    ${3:+--production}
on w1 drover swarm join --availability drain --token "$(drover swarm join-token -q worker)" 192.0.2.1:2377
wait_for 'w1 .*Ready' node ls
drover node update --label-add zone=b w1
lab kill w1

# The image has a single file. Its containers mount the host's static busybox.
echo 'from the image' >"$work/greeting"
tar -C "$work" -cf "$work/image.tar" greeting
drover import "$work/image.tar" stored/tiny:1
busybox=(--mount 'type=bind,source=/bin/busybox,target=/busybox,readonly')
volume=(--mount 'type=volume,source=files,target=/files')

drover volume create --label kind=volume files
drover network create --subnet 172.29.7.0/24 --label kind=bridge bridge-net
drover run --name stopped --label kind=container --env MODE=stored --network bridge-net --memory 64m \
    --publish 8081:80 "${busybox[@]}" "${volume[@]}" stored/tiny:1 /busybox sh -c \
    'if [ -e /layer ]; then /busybox cat /greeting /layer /files/file; exit; fi
     echo from the layer >/layer; echo from the volume >/files/file; echo from the log'
drover create --name created --restart on-failure:3 "${busybox[@]}" stored/tiny:1 /busybox true

echo 'from the secret' >"$work/secret"
echo 'from the config' >"$work/config"
drover secret create --label kind=secret password "$work/secret"
drover config create --label kind=config settings "$work/config"
drover network create --driver overlay --attachable --subnet 10.7.0.0/24 --label kind=overlay overlay-net
service() { drover service create --detach --no-resolve-image "${busybox[@]}" "$@"; }
service --name job --mode replicated-job stored/tiny:1 /busybox true
wait_for Complete service ps job
service --name web --label kind=service --network overlay-net --publish 8080:80 --secret password \
    --config source=settings,target=/settings "${volume[@]}" --limit-memory 64m --reserve-cpu 0.01 \
    --constraint node.role==manager --restart-delay 1s --update-order start-first \
    stored/tiny:1 /busybox sleep 1000000
wait_for 'Running  *Running' service ps web

if ((version >= 2)); then
    drover user create --role deploy --stack 'shop*' --output "$work/user" deployer
    drover tag stored/tiny:1 localhost:5000/stored/tiny:1
    drover push localhost:5000/stored/tiny:1
fi

if ((version >= 3)); then
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 7300 -subj /CN=pebble \
        -addext subjectAltName=IP:127.0.0.1 -out "$work/pebble.crt" -keyout "$work/pebble.key"
    echo "{\"pebble\": {\"listenAddress\": \"127.0.0.1:14000\", \"certificateValidityPeriod\": 630720000,
        \"certificate\": \"$work/pebble.crt\", \"privateKey\": \"$work/pebble.key\"}}" >"$work/pebble.json"
    on m1 env PEBBLE_VA_ALWAYS_VALID=1 PEBBLE_VA_NOSLEEP=1 pebble -config "$work/pebble.json" >/dev/null &
    drover swarm update --acme-directory https://127.0.0.1:14000/dir --acme-ca "$work/pebble.crt"
    drover service update --detach --no-resolve-image --route-add https://shop.test web
    wait_for 'shop.test .* ready' route ls
fi

if ((version >= 4)); then
    service --name fenced --replicas 0 --fencing-timeout 30s stored/tiny:1 /busybox true
fi

deploy() {
    echo "services: {api: {image: 'localhost:5000/stored/tiny:1', environment: [VERSION=$1], deploy: {replicas: 0}}}" \
        >"$work/compose.yaml"
    drover stack deploy --detach=false -c "$work/compose.yaml" shop
}
if ((version >= 5)); then
    wait_for 'w1 .*Down' node ls
    deploy 1
    drover swarm update --name stored
    drover user update --grant-add secret=password deployer
    drover registry login --username ci --password stored --stack shop localhost:5000
    echo 'a passphrase that protects nothing' >"$work/passphrase"
    on m1 mkdir /run/backups
    # With this schedule, a backup is due whenever the data is opened, so that tests do not depend on the date.
    drover backup target set /run/backups --schedule '* * * * *' --passphrase-file "$work/passphrase"
    drover backup run
fi

if ((version >= 6)); then
    service --name db --mount type=volume,source=tables,target=/tables stored/tiny:1 /busybox sh -c \
        '[ -e /tables/PG_VERSION ] || echo 17 >/tables/PG_VERSION; /busybox sleep 1000000'
    wait_for 'Running  *Running' service ps db
    drover node update --label-add drover.public_addresses=192.0.2.2 w1
    drover service update --detach --no-resolve-image --update-monitor 1s --force db
    wait_for completed service inspect --format '{{.UpdateStatus.State}}' db
    drover service scale --detach db=0
    wait_for '0/0' service ls --filter name=db
fi

# What follows is only in the log, behind the last snapshot.
drover swarm update --snapshot-interval 10000
service --name pending --mode global --constraint node.labels.zone==c stored/tiny:1 /busybox true
service --name idle --replicas 0 --endpoint-mode dnsrr stored/tiny:1 /busybox true
drover service update --detach --no-resolve-image --env-add MODE=updated idle
drover config create removed "$work/config"
drover config rm removed
((version < 5)) || deploy 2
wait_for 'w1 .*Down' node ls

# It contains the whole binary. A daemon creates it again when it starts.
drover rmi drover/whoami

urls=(swarm nodes services tasks secrets configs networks/{ingress,overlay-net,bridge-net} volumes/files
    containers/{stopped,created}/json containers/stopped/changes images/stored/tiny:1/json)
((version < 2)) || urls+=(drover/users)
((version < 3)) || urls+=(drover/routes)
((version < 4)) || urls+=(drover/volumes)
((version < 5)) || urls+=(drover/{tags,registry/logins} drover/stacks/shop/{releases,revisions})
mkdir -p "$output"
for url in "${urls[@]}"; do
    echo "\"/v1.47/$url\": $(curl -sSf --unix-socket $host/drover.sock "http://localhost/v1.47/$url")"
done | paste -sd, | sed "s|.*|{&}|; s|$host/data|DATA_ROOT|g" | python3 -m json.tool --indent 1 >"$output/reported.json"

lab kill m1
tar -C $host/data --xattrs --xattrs-include='*' --numeric-owner --sort=name -czf "$output/data-root.tar.gz" .
