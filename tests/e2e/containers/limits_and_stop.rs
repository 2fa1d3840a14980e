//! The ways in which containers end: resource limits, their own exit, signals and SIGKILL.

use std::time::Instant;

use crate::support::{Lab, Service, box_archive, format_duration};

#[test]
fn exits_of_containers_are_reported_as_in_docker() {
    let lab = Lab::start("ends", 1, 1);
    let dir = tempfile::tempdir().unwrap();
    lab.load_on_all_hosts(&box_archive(dir.path()));
    exits(&lab);
    limits(&lab);
    stops(&lab);
}

fn exits(lab: &Lab) {
    let failing = Service::create(
        lab,
        "m1",
        "seven",
        "--restart-delay 300ms --restart-max-attempts 2 test/box:1 sh -c 'exit 7'",
    );
    let once = Service::create(lab, "m1", "once", "--restart-condition none test/box:1 sh -c 'exit 3'");
    let successful =
        Service::create(lab, "m1", "good", "--restart-condition on-failure test/box:1 sh -c 'exit 0'");
    let none = Service::create(lab, "m1", "none", "--restart-condition none test/box:1 nosuchprogram");
    let (tasks, _) = failing.wait_until("three failures and no more", |tasks| {
        tasks.len() == 3 && tasks.iter().all(|task| task.state.starts_with("Failed"))
    });
    assert!(tasks.iter().all(|task| task.error == "task: non-zero exit (7)"), "{tasks:?}");
    let task = once.wait_for_error("task: non-zero exit (3)");
    assert!(task.state.starts_with("Failed"), "{task:?}");
    successful
        .wait_until("one complete task", |tasks| tasks.iter().any(|task| task.state.starts_with("Complete")));
    none.wait_for_error("executable file not found in $PATH");
    for (service, count) in [(once, 1), (successful, 1), (none, 1)] {
        assert_eq!(service.tasks().unwrap().len(), count, "it is not restarted");
    }
    [failing, once, successful, none].iter().for_each(Service::remove);
}

fn limits(lab: &Lab) {
    let memory_hog = Service::create(
        lab,
        "m1",
        "greedy",
        "--limit-memory 16M --restart-condition none test/box:1 tail /dev/zero",
    );
    let task = memory_hog.wait_for_error("non-zero exit (137)");
    assert!(task.error.contains("memory"), "{task:?}");
    let fork_bomb = Service::create(
        lab,
        "m1",
        "crowd",
        "--limit-pids 8 --restart-condition none test/box:1 sh -c 'for i in 1 2 3 4 5 6 7 8 9; do sleep 60 & done; wait'",
    );
    fork_bomb.wait_until("it cannot fork", |tasks| tasks.iter().any(|task| task.state.starts_with("Failed")));
    let output = lab.drover("m1", "service logs crowd");
    assert!(output.stderr.contains("can't fork: Resource temporarily unavailable"), "{output:?}");
    [memory_hog, fork_bomb].iter().for_each(Service::remove);
}

fn stops(lab: &Lab) {
    let exit_on_term = "trap 'echo bye; exit 0' TERM; echo up; while :; do sleep 0.05; done";
    let exit_on_usr1 = exit_on_term.replace("TERM", "USR1");
    let ignore_term = "trap '' TERM; echo up; while :; do sleep 0.05; done";
    let cases = [
        // They end before the time limit of the wait below only if they heed the signal.
        ("polite", "--stop-grace-period 1h", exit_on_term, 0.0),
        ("signal", "--stop-grace-period 1h --stop-signal SIGUSR1", exit_on_usr1.as_str(), 0.0),
        ("deaf", "--stop-grace-period 1s", ignore_term, 0.9),
    ];
    for (name, flags, script, least) in cases {
        // Single quotes in the script would end the quoted word.
        let script = script.replace('\'', "\"");
        let service = Service::create(lab, "m1", name, &format!("{flags} test/box:1 sh -c '{script}'"));
        service.wait_until_running(1);
        crate::support::eventually("it is up", || {
            lab.drover("m1", &format!("service logs {name}"))
                .into_result()
                .and_then(|text| if text.contains("up") { Ok(()) } else { Err(text) })
        });
        let started = Instant::now();
        lab.drover("m1", &format!("service scale --detach {name}=0")).success();
        crate::support::eventually("it is stopped", || {
            if lab.all_containers().is_empty() { Ok(()) } else { Err("it runs".to_owned()) }
        });
        let time = started.elapsed();
        println!("{name} ended after {}", format_duration(time));
        assert!(time.as_secs_f64() >= least, "{name}: {}", format_duration(time));
        service.remove();
    }
    lab.wait_until_clean();
}
