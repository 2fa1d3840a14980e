//! Volumes on one node: imports that are interrupted, and mount options that change.

use std::fs;
use std::io::Write;
use std::process::{Child, Stdio};

use crate::support::{Client, Lab, eventually};

const STACK: &str = r#"
services:
  app: {image: busybox, command: [sleep, "999"], stop_signal: KILL, volumes: ["share:/share"],
        deploy: {placement: {constraints: [node.role==manager]}}}
volumes: {share: {driver_opts: {type: none, o: bind, device: "$DEVICE"}}}
"#;

#[test]
fn volume_imports_are_atomic_and_changed_options_apply() {
    let lab = Lab::start("volume-import", 1, 1);
    let dir = tempfile::tempdir().unwrap();
    let shell = |line: &str| lab.sh("m1", &format!("cd {} && {line}", dir.path().display()));
    shell("head -c 2000000 /dev/urandom > large && echo 1 > first && tar -cf data.tar first large").success();
    let archive = fs::read(dir.path().join("data.tar")).unwrap();

    let mut import = begin_import(&lab, &archive);
    import.kill().unwrap();
    import.wait().unwrap();
    wait_for_drafts(&lab, 0);
    let mut import = begin_import(&lab, &archive);
    lab.run_lab("kill", &["--daemon", "w1"]).success();
    assert!(!import.wait().unwrap().success());
    lab.run_lab("start", &["w1"]).success();
    wait_for_drafts(&lab, 0);
    lab.drover("w1", "volume inspect data").fails_with(&["no such volume"]);

    // Between two entries, without any, and within the checksum of the compression.
    for cut in ["head -c 1024 data.tar", "true", "gzip -1 < data.tar | head -c -4"] {
        shell(&format!("{cut} | drover volume import data")).fails_with(&["import volume data"]);
    }
    let import = "drover volume import --node w1 --label tier=db -i data.tar data";
    eventually("the worker is connected", || shell(import).into_result());
    assert_eq!(lab.drover("w1", "volume inspect -f {{.Labels.tier}} data").success(), "db");
    let export = "drover volume export data | tar -xO ./large | cmp - large";
    eventually("the manager finds the only copy", || shell(export).into_result());

    Client { lab: &lab, host: "m1", program: "drover" }.load("busybox");
    fs::write(dir.path().join("stack.yaml"), STACK).unwrap();
    let has_device = |name: &str| {
        Client { lab: &lab, host: "m1", program: "docker" }
            .wait_for_output("exec s_app.1 cat /share/name", name)
    };
    for name in ["former", "later"] {
        let deploy = "drover stack deploy --detach=false --resolve-image never -c stack.yaml s";
        shell(&format!("mkdir {name} && echo {name} > {name}/name && DEVICE=$PWD/{name} {deploy}")).success();
        has_device(name);
    }
    lab.drover("m1", "service rollback --detach s_app").success();
    has_device("former");
    assert!(!lab.drover("m1", "service ps s_app").success().contains("Rejected"));
}

/// Starts an import on the worker, and returns once that has unpacked a part of it.
fn begin_import(lab: &Lab, archive: &[u8]) -> Child {
    let mut command = lab.client(&lab.socket("w1"));
    command.args(["volume", "import", "data"]).stdin(Stdio::piped()).stderr(Stdio::null());
    let mut import = command.spawn().unwrap();
    import.stdin.as_mut().unwrap().write_all(&archive[..archive.len() / 2]).unwrap();
    wait_for_drafts(lab, 1);
    lab.drover("w1", "volume inspect data").fails_with(&["no such volume"]);
    import
}

/// Waits until the worker has this number of drafts with files.
fn wait_for_drafts(lab: &Lab, count: usize) {
    let root = lab.drover("w1", "info -f {{.DockerRootDir}}").success();
    let list = format!("find {root}/volumes -path '*/.draft-*/_data/first'");
    eventually("the drafts are as expected", || {
        let found = lab.sh("w1", &list).into_result()?;
        if found.lines().count() == count { Ok(()) } else { Err(found) }
    });
}
