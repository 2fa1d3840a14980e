//! `service run SERVICE -- COMMAND`

use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};

use crate::support::{Client, CommandOutput, Lab, eventually_within};

/// Shorter than the time after which a task expires.
const REMOVAL_SECONDS_MAX: u64 = 30;

#[test]
fn one_off_task_has_the_settings_and_data_of_its_service() {
    let lab = Lab::start("oneoff", 1, 1);
    for host in lab.hosts() {
        Client { lab: &lab, host, program: "drover" }.load("busybox");
    }
    lab.sh("m1", "echo hidden | drover secret create key -").success();
    lab.drover("m1", "network create --driver overlay back").success();
    let create = "service create --detach --name db --replicas 0 --constraint node.role==worker --network back \
        --secret key --env A=a --env B=b --mount source=data,target=/data --health-cmd false \
        --stop-grace-period 100ms busybox false";
    lab.drover("m1", create).success();

    lab.sh("m1", "echo piped | drover service run -i db -- sh -c 'cat > /data/file'").success();
    let script = "echo $A $B $(cat file /run/secrets/key); echo problem >&2; exit 3";
    let output = lab.drover("m1", &["service run -e B={{c}} -w /data db -- sh -c '", script, "'"].concat());

    assert_eq!((output.code, &*output.stdout, &*output.stderr), (Some(3), "a {{c}} piped hidden", "problem"));
    assert_eq!(lab.drover("m1", "service run db -- missing").code, Some(127));
    assert_eq!(lab.drover("m1", "service run --slot 2 db -- true").code, Some(125));

    let mut client = lab.client(&lab.socket("m1"));
    client.args(["service", "run", "db", "--", "sh", "-c", "echo started; sleep 999"]);
    let mut run = client.stdout(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(run.stdout.take().unwrap()).lines();
    assert_eq!(lines.next().unwrap().unwrap(), "started");
    CommandOutput::run(Command::new("sh").args(["-c", &format!("kill -INT {}", run.id())])).success();
    assert_eq!(run.wait().unwrap().code(), Some(130));
    eventually_within(REMOVAL_SECONDS_MAX, "the containers are removed", || {
        let left = lab.drover("w1", "container ls --all --quiet").into_result()?;
        if left.is_empty() { Ok(()) } else { Err(left) }
    });
    // No container is left whose id could begin with `db`.
    lab.drover("w1", "exec db true").fails_with(&["No such container: db", "on a manager"]);
}
