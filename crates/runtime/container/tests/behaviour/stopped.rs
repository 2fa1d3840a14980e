//! Containers that are not running.

use std::fs;

use container::{Error, Phase, Spec};

use crate::host::{TestHost, count_processes_with, wait_until};

pub fn defined_container_has_no_process_and_is_recovered(host: &TestHost) {
    host.define(&host.script("laid", "echo ran"));
    assert_eq!(count_processes_with(host.dir.path().to_str().unwrap()), 0);
    let result = host.runtime.block_on(host.handle().define(&host.script("laid", "true")));
    assert!(matches!(result, Err(Error::Exists { .. })), "{result:?}");

    host.reopen();

    assert_eq!(host.handle().status("laid").unwrap().phase, Phase::Created);
    host.start("laid");
    assert_eq!((host.wait("laid").code, host.log_text("laid").as_str()), (0, "ran\n"));
}

pub fn stopped_container_is_redefined(host: &TestHost) {
    host.define(&host.script("changing", "echo first"));
    let redefine = |spec: &Spec| host.runtime.block_on(host.handle().redefine(spec));

    redefine(&host.script("changing", "echo second > /kept; sleep 100")).unwrap();
    host.start("changing");
    let file = host.dir.path().join("root/changing/upper/kept");
    wait_until(|| fs::read_to_string(&file).is_ok_and(|text| text == "second\n"));
    let result = redefine(&host.script("changing", "true"));
    assert!(matches!(result, Err(Error::Running { .. })), "{result:?}");
    host.runtime.block_on(host.handle().stop("changing", None, std::time::Duration::ZERO)).unwrap();
    redefine(&host.script("changing", "cat /kept")).unwrap();
    host.reopen();
    host.start("changing");

    assert_eq!((host.wait("changing").code, host.log_text("changing").as_str()), (0, "second\n"));
}

pub fn created_process_is_killed_when_its_container_is_redefined(host: &TestHost) {
    // Simulates a daemon that was killed between creation and start.
    host.runtime.block_on(host.handle().create(&host.script("parked", "echo first"))).unwrap();
    host.reopen();

    host.runtime.block_on(host.handle().redefine(&host.script("parked", "echo second"))).unwrap();

    let phase = host.handle().status("parked").unwrap().phase;
    host.start("parked");
    assert_eq!(phase, Phase::Created);
    assert_eq!((host.wait("parked").code, host.log_text("parked").as_str()), (0, "second\n"));
}

pub fn incomplete_containers_are_removed_and_complete_ones_kept(host: &TestHost) {
    for id in ["half", "fresh", "ended"] {
        host.define(&host.script(id, "exit 4"));
    }
    host.start("ended");
    host.wait("ended");
    let dir = |id: &str| host.dir.path().join("root").join(id);
    // Simulates a daemon that was killed while it defined a container, and while it prepared another run.
    fs::remove_file(dir("half").join("created")).unwrap();
    fs::write(dir("ended").join("created"), "").unwrap();
    fs::remove_file(dir("ended").join("started.json")).unwrap();

    host.reopen();

    assert!(host.handle().status("half").is_err());
    assert_eq!(host.handle().status("fresh").unwrap().phase, Phase::Created);
    assert!(matches!(host.handle().status("ended").unwrap().phase, Phase::Exited(exit) if exit.code == 4));
}

pub fn concurrent_starts_start_a_container_once(host: &TestHost) {
    host.define(&host.script("once", "echo run; sleep 100"));
    let containers = host.handle();

    let pids = host.runtime.block_on(async {
        let mut tasks = tokio::task::JoinSet::new();
        for _ in 0..8 {
            let containers = containers.clone();
            tasks.spawn(async move { containers.start("once").await.map(|started| started.pid) });
        }
        tasks.join_all().await
    });

    let pid = host.pid("once");
    assert!(pids.iter().all(|found| found.as_ref().is_ok_and(|found| *found == pid)), "{pids:?}");
    host.wait_for_log("once", "run\n");
    assert_eq!(host.log_text("once"), "run\n");
}
