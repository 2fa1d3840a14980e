//! Recovery after the daemon was killed.

use container::{LogQuery, Phase, Process, Streams};

use crate::host::{TestHost, wait_until};

const CONTAINERS: usize = 20;

/// Only connections end with the daemon: attached clients, and readers of logs.
pub fn containers_survive_the_exit_of_the_daemon(host: &TestHost) {
    let id = |number: usize| format!("c{number}");
    let script =
        "n=0; while [ ! -e /stop ]; do echo line $n; n=$((n+1)); sleep 0.05; done; echo last $n; exit 7";
    let _inside = host.runtime.enter();
    let mut connections = Vec::new();
    for number in 0..CONTAINERS {
        host.run(&host.shell(&id(number), script));
        let wait = "while [ ! -e /stop ]; do sleep 0.05; done; exit 8";
        let process = shell(wait);
        let streams = host.exec(&id(number), "waiting", &process).unwrap();
        let query = LogQuery { follow: true, ..LogQuery::default() };
        connections.push((
            host.attach(&id(number)),
            streams,
            host.handle().logs(&id(number), query).unwrap(),
        ));
    }
    let pids: Vec<i32> = (0..CONTAINERS).map(|number| host.pid(&id(number))).collect();
    // Half of them exit while no daemon is running.
    for number in (0..CONTAINERS).step_by(2) {
        let process = shell("sleep 0.3; touch /stop; sleep 100");
        host.exec(&id(number), "stop", &process).unwrap();
    }

    host.drop_handle();
    drop(connections);
    let has_exited = |pid: i32| !std::path::Path::new(&format!("/proc/{pid}")).exists();
    wait_until(|| pids.iter().step_by(2).all(|pid| has_exited(*pid)));
    host.reopen();

    for (number, pid) in pids.iter().enumerate() {
        let phase = host.handle().status(&id(number)).unwrap().phase;
        if number % 2 == 1 {
            assert_eq!(host.pid(&id(number)), *pid, "it was stopped");
            // The exec process may be killed with its container.
            let code = host.exec_output(&id(number), "stop", &shell("touch /stop")).0;
            assert!([0, 137].contains(&code), "{code}");
        } else {
            assert!(matches!(phase, Phase::Exited(_)), "{phase:?}");
        }
        assert_eq!(host.wait(&id(number)).code, 7);
        assert!([8, 137].contains(&host.exec_wait(&id(number), "waiting")));
        assert_complete(&host.log_text(&id(number)));
    }
}

/// Asserts that no line is missing or out of order.
fn assert_complete(log: &str) {
    let lines: Vec<&str> = log.lines().collect();
    let (last, lines) = lines.split_last().unwrap();
    for (number, line) in lines.iter().enumerate() {
        assert_eq!(*line, format!("line {number}"));
    }
    assert_eq!(*last, format!("last {}", lines.len()));
}

fn shell(script: &str) -> Process {
    let args = ["sh", "-c", script].map(String::from).to_vec();
    Process { args, streams: Streams { stdout: true, ..Streams::default() }, ..Process::default() }
}
