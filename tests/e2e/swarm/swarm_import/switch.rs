//! `switch`, `revert` and `finish`.

use std::fs;

use super::Swarm;
use crate::support::{CommandOutput, eventually};

/// Starts Redis, and logs the host and the inode of its data. All hosts of a lab share the directory `/witness`, so
/// that the lock detects a second instance anywhere. The delay makes a stop outlast the next steps of a wrong command.
/// The file `/witness/crash` makes it crash once.
const DATABASE: &str = r#"
exec 9>/witness/lock
flock -n 9 || echo twice >>/witness/starts
touch /data/marker
echo "$NODE $(stat -c %i /data/marker)" >>/witness/starts
trap 'redis-cli shutdown; sleep 1; exit' TERM
(until rm /witness/crash 2>/dev/null; do sleep 0.5; done; kill -9 $$) &
redis-server --dir /data --appendonly yes --appendfsync always --protected-mode no &
wait $!
"#;

/// Reverts `shop`, and crashes its database in the first monitoring period, by creating the file `$1`. Prints the
/// constraints in the second period. The command is suspended meanwhile, so that the speed of Swarm does not matter.
const REVERT_WITH_CRASH: &str = r#"
set -e
exec 3< <(exec drover swarm import revert shop --timeout 1m)
suspend_in_monitoring() {
    while read -r line <&3; do
        echo "$line"
        if [[ $line == Checking* ]]; then kill -STOP $!; return; fi
    done
    return 1
}
trap 'kill -9 $! 2>/dev/null || true' EXIT
suspend_in_monitoring
task=$(docker service ps -q -f desired-state=running db)
touch "$1"
until [ "$(docker inspect --type task -f '{{.Status.State}}' $task)" = failed ]; do sleep 0.2; done
kill -CONT $!
suspend_in_monitoring
docker service inspect -f 'constraints: {{.Spec.TaskTemplate.Placement.Constraints}}' db
kill -CONT $!
cat <&3
trap - EXIT
wait $!
"#;

/// The import cannot know that the hosts share `/witness`.
const SWITCH: &str = "switch --accept-risk host-path";

#[test]
fn database_survives_killed_switches_and_reverts() {
    let swarm = Swarm::start("import-switch", 2, 0);
    let witness = swarm.lab.host_dir("m1").join("witness");
    fs::create_dir(&witness).unwrap();
    fs::write(witness.join("database.sh"), DATABASE).unwrap();
    fs::write(witness.join("revert.sh"), REVERT_WITH_CRASH).unwrap();
    deploy(&swarm, witness.to_str().unwrap());
    let specs = || swarm.docker("m1", "service inspect -f '{{json .Spec}}' db agent shards").success();
    let original = specs();
    assert_eq!(increment(&swarm), ":1");

    import(&swarm, "switch shop --overlap").fails_with(&["without --overlap"]);
    import(&swarm, "switch shop").fails_with(&["[host-path] service db"]);
    kill_at(&swarm, SWITCH, "Stopping db");
    swarm.lab.drover("m2", "swarm import revert shop").fails_with(&["running on m1"]);
    kill_at(&swarm, SWITCH, "Waiting for");
    kill_at(&swarm, "revert", "Waiting for db to start");
    for step in ["Waiting for", "Moving volume", "Creating db"] {
        kill_at(&swarm, SWITCH, step);
    }
    // Services that have stopped in Swarm need no further consent.
    import(&swarm, "switch shop").prints(&["shop runs in Drover"]);
    check_refused_revert(&swarm);
    assert_eq!(increment(&swarm), ":2");

    kill_at(&swarm, "revert", "Waiting for");
    kill_at(&swarm, SWITCH, "Waiting for db to start");
    for step in ["Removing db", "Moving volume", "Starting shards"] {
        kill_at(&swarm, "revert", step);
    }
    let revert = format!("bash {0}/revert.sh {0}/crash", witness.display());
    swarm.sh("m1", &revert).prints(&["constraints: [node.id!=", "shop runs in Swarm"]);
    assert_eq!(increment(&swarm), ":3");
    assert_eq!(specs(), original);
    assert_eq!(swarm.lab.drover("m1", "service ls -q").success(), "");

    let second_command = "flock /run/drover-import.lock drover swarm import switch shop";
    swarm.sh("m1", second_command).fails_with(&["another switch or revert"]);
    swarm.lab.drover("m2", &format!("swarm import {SWITCH} shop")).prints(&["shop runs in Drover"]);
    assert_eq!(increment(&swarm), ":4");
    import(&swarm, "finish").fails_with(&["other is not switched"]);
    import(&swarm, "switch other").success();
    import(&swarm, "finish").prints(&["Swarm runs no services"]);

    for log in ["starts", "shard-1", "shard-2"] {
        let starts = fs::read_to_string(witness.join(log)).unwrap();
        let starts: Vec<&str> = starts.lines().collect();
        assert!(starts.len() >= 3 && starts.iter().all(|start| *start == starts[0]), "{log}: {starts:?}");
    }
}

/// Leaves a container on the volume of the database, and drains its node in Swarm.
fn check_refused_revert(swarm: &Swarm) {
    swarm.lab.drover("m2", "create --name backup --pull never -v data:/data busybox").success();
    swarm.docker("m1", "node update --availability drain m2").success();
    import(swarm, "revert shop").fails_with(&["`drover rm backup` on m2", "m2 is set to drain"]);
    swarm.docker("m1", "node update --availability active m2").success();
    swarm.lab.drover("m2", "rm backup").success();
}

/// Creates the stack `shop`. Its database is on m2 without a constraint, and schedulers prefer m1, which has fewer tasks.
fn deploy(swarm: &Swarm, witness: &str) {
    swarm.load("redis");
    swarm.load("busybox");
    let create = |name: &str, tasks: usize, flags: &str, script: &str| {
        let image = if name == "db" { "redis" } else { "busybox" };
        let common =
            "-d --no-resolve-image --init --entrypoint sh --endpoint-mode dnsrr -e NODE={{.Node.Hostname}}";
        swarm
            .docker("m1", &format!("service create --name {name} {common} {flags} {image} -c '{script}'"))
            .success();
        swarm.wait_until_running(name, tasks);
    };
    let shop = format!("-l com.docker.stack.namespace=shop --mount type=bind,src={witness},dst=/witness");
    let database =
        "--constraint node.hostname==m2 --mount src=data,dst=/data -p mode=host,published=6379,target=6379";
    create("db", 1, &format!("{shop} {database}"), ". /witness/database.sh");
    swarm.docker("m1", "service update -d --constraint-rm node.hostname==m2 db").success();
    create("agent", 2, &format!("{shop} --mode global --mount src=cache,dst=/data"), "exec sleep 1000");
    let shards = "--replicas 2 -e SLOT={{.Task.Slot}} --mount src=shard-{{.Task.Slot}},dst=/data";
    let script = "echo $NODE $(stat -c %i /data) >>/witness/shard-$SLOT; exec sleep 1000";
    create("shards", 2, &format!("{shop} {shards}"), script);
    create("other", 2, "--replicas 2 --constraint node.hostname==m2", "exec sleep 1000");
}

fn import(swarm: &Swarm, arguments: &str) -> CommandOutput {
    swarm.lab.drover("m1", &format!("swarm import {arguments}"))
}

fn kill_at(swarm: &Swarm, verb: &str, step: &str) {
    swarm.kill_at(&format!("{verb} shop --timeout 1m"), step);
}

/// Increments a counter in the database, and returns the reply.
fn increment(swarm: &Swarm) -> String {
    let script =
        format!("exec 3<>/dev/tcp/{}/6379 && echo incr n >&3 && head -1 <&3", swarm.lab.address("m2"));
    eventually("the database answers", || {
        let reply = swarm.lab.run("m1", &["bash", "-c", &script]).into_result()?;
        if reply.starts_with(':') { Ok(reply.trim().to_owned()) } else { Err(reply) }
    })
    .0
}
