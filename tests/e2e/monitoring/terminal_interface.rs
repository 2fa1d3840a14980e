//! `drover top` in tmux.

use crate::support::{Client, Lab, Service, Terminal};

fn start_top(lab: &Lab) -> Terminal {
    Terminal::start(lab, "top", "TZ=Asia/Seoul drover top; echo ended with $?; read line")
}

/// Presses the keys of each step, and waits for its text.
#[track_caller]
fn follow(terminal: &Terminal, steps: &[(&[&str], &str)]) {
    for (keys, expected) in steps {
        terminal.press(keys);
        terminal.wait_for(expected);
    }
}

#[test]
fn cluster_is_operated_in_a_terminal() {
    let lab = Lab::start("top", 1, 1);
    for host in lab.hosts() {
        Client { lab: &lab, host, program: "drover" }.load("busybox");
    }
    let script = r#"'while true; do printf "\033[32mINFO\033[0m working\n"; sleep 0.3; done'"#;
    let flags = "--replicas 2 --stop-signal KILL --constraint node.role==worker --label com.docker.stack.namespace=shop";
    Service::create(&lab, "m1", "job", &format!("{flags} busybox sh -c {script}")).wait_until_running(2);
    Service::create(&lab, "m1", "huge", "--reserve-cpu 1000 --route http://huge.test drover/whoami");

    let terminal = start_top(&lab);

    for text in ["2/2", "pending", "service huge:", "iB"] {
        terminal.wait_for(text);
    }
    follow(
        &terminal,
        &[
            (&["0/service huge", "Enter", "Enter"], "Remedy:"),
            (&["q5"], "EXPIRES"),
            (&["w"], "asked for"),
            (&["q2/huge", "Enter", "By"], "Failed: drover service rollback --detach huge"),
            (&["qXy"], "Done: drover service rm huge"),
            (&["4", "Enter", "c3", "Enter"], "Done: drover service scale --detach job=3"),
            (&["Home"], "3/3"),
            (&["i"], "Service Mode:"),
            (&["ql"], "times in KST"),
            (&["End"], "job.3 INFO working"),
            (&["/absent", "Enter"], "No line matches"),
            (&["q", "Enter", "i"], "CreatedAt"),
            (&["qe"], "#"),
            (&["echo result-$((6*7))", "Enter"], "result-42"),
            (&["exit", "Enter"], "2 nodes"),
            (&["2Ry"], "Done: drover service update --detach --force job"),
            (&["1/w1", "Enter", "D"], "service job would have no running replica"),
            (&["y"], "Done: drover node update --availability drain w1"),
            (&["qAy"], "Done: drover node update --availability active w1"),
            (&["q"], "ended with 0"),
        ],
    );
    let restarts =
        lab.drover("m1", "service inspect --format {{.Spec.TaskTemplate.ForceUpdate}} job").success();
    assert_eq!(restarts.trim(), "1");
}

#[test]
fn old_state_is_not_shown_as_live_in_a_terminal() {
    let lab = Lab::start_for_faults("top-stale", 2, 0);
    let terminal = start_top(&lab);
    terminal.wait_for("2 nodes");

    lab.run_lab("pause", &["m1"]).success();
    terminal.wait_for("NOT LIVE since");
    follow(&terminal, &[(&["1Ay"], "Nothing was changed")]);
    lab.run_lab("resume", &["m1"]).success();
    terminal.wait_for("2 nodes");
    lab.run_lab("kill", &["m2"]).success();

    terminal.wait_for("NOT LIVE: the managers have no quorum");
    terminal.wait_until("m2 is unreachable", |screen| {
        screen.lines().any(|line| line.starts_with("m2") && !line.contains("ready"))
    });
}
