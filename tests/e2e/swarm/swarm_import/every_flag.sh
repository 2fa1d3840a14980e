#!/bin/sh
# Creates objects with every flag of the docker client in a swarm. No task can be scheduled, so no image is pulled.
set -eu

docker node update --label-add zone=a --label-add empty= --availability pause w1
docker network create -d overlay plain
docker network create -d overlay --attachable --internal --ipv6 --label a=b -o encrypted --ipam-opt c=d \
    --subnet 10.77.0.0/16 --ip-range 10.77.1.0/24 --gateway 10.77.0.9 --subnet fd00:77::/64 full
printf '\000\377\n' | docker secret create --label a=b binary -
echo text | docker secret create --template-driver golang template -
echo 'größe' | docker config create --label a=b --template-driver golang settings -

create() { docker service create -d --no-resolve-image --constraint node.labels.zone==none --name "$@"; }
image=127.0.0.1:1/app:1

create full --replicas 2 --replicas-max-per-node 3 --placement-pref spread=node.labels.zone \
    --label a.b=c --container-label 'd=é "f"' --entrypoint 'sh -c' --user 1:2 --group 3 --workdir /work -e A=1 -e B= \
    --hostname '{{.Task.Slot}}' --tty --init --read-only --stop-signal SIGINT --stop-grace-period 1.5s \
    --cap-add NET_ADMIN --cap-drop CHOWN --sysctl net.core.somaxconn=9 --ulimit nofile=1:2 --ulimit memlock=-1 \
    --credential-spec config://settings --isolation process \
    --mount type=bind,src=/a,dst=/a,ro,bind-propagation=rslave,bind-nonrecursive \
    --mount src=b,dst=/b,volume-nocopy,volume-label=a=b,volume-driver=local,volume-opt=type=nfs \
    --mount type=tmpfs,dst=/c,tmpfs-size=1m,tmpfs-mode=1770 \
    --secret src=binary,target=key,uid=4,gid=5,mode=0400 --config src=settings,target=/settings \
    --health-cmd true --health-interval 2s --health-timeout 3s --health-retries 4 --health-start-period 5s \
    --dns 192.0.2.1 --dns-option ndots:2 --dns-search example.test --host db:192.0.2.2 \
    --network name=plain,alias=web,driver-opt=a=b -p 80 -p 53:54/udp -p published=7,target=8,protocol=sctp,mode=host \
    --limit-cpu 1.5 --limit-memory 8g --limit-pids 99 --reserve-cpu 0.5 --reserve-memory 8m --generic-resource gpu=2 \
    --restart-condition on-failure --restart-delay 6s --restart-max-attempts 7 --restart-window 8s \
    --update-parallelism 2 --update-delay 9s --update-failure-action rollback --update-max-failure-ratio 0.1 \
    --update-monitor 10s --update-order start-first \
    --rollback-parallelism 3 --rollback-delay 11s --rollback-failure-action continue --rollback-max-failure-ratio 1 \
    --rollback-monitor 12s --rollback-order stop-first --log-driver local --log-opt max-size=1m $image one '' three
create zeros --replicas 0 --stop-grace-period 0s --restart-condition none --restart-delay 0s --update-parallelism 0 \
    --update-monitor 0s --no-healthcheck --ulimit core=0 --secret src=binary,mode=0 $image
create global --mode global --endpoint-mode dnsrr --network host $image
create job --mode replicated-job --replicas 3 --max-concurrent 2 $image
create global-job --mode global-job $image
docker service update -d --force --no-resolve-image full

# These fields have no flags.
curl -fsS --unix-socket /run/docker.sock -H 'Content-Type: application/json' -H 'X-Registry-Auth: e30=' \
    http://localhost/v1.41/services/create -d '{
    "Name": "api", "Mode": {"Replicated": {"Replicas": 0}}, "Networks": [{"Target": "plain"}],
    "EndpointSpec": {"Ports": [{"Name": "http", "TargetPort": 80}]},
    "TaskTemplate": {
        "Placement": {"Platforms": [{"OS": "linux", "Architecture": "arm64"}]},
        "ContainerSpec": {"Image": "'$image'", "OpenStdin": true, "Privileges": {
            "SELinuxContext": {"Disable": true, "User": "u", "Role": "r", "Type": "t", "Level": "l"}}}}}'
