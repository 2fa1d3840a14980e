//! Secrets and configs: only the tasks that reference them can read them. They are on no disk and on no other node.

use std::fs;
use std::path::Path;

use crate::support::{Client, Lab, Service, eventually, image_archive};

const VALUE: &str = "hunter2-is-no-password";
const CONFIG: &str = "slot {{.Task.Slot}} of {{.Service.Name}} on {{.Node.Hostname}} is {{env \"COLOUR\"}}\n";
/// Prints the attributes and the hash of the secret, but not its value.
const PRINT_ATTRIBUTES: &str =
    "stat -c \"%u %a\" /run/secrets/key; md5sum /run/secrets/key; cat /etc/site; hostname; exec sleep 1000";

#[test]
fn secrets_are_readable_only_by_their_tasks() {
    let lab = Lab::start("secrets", 1, 1);
    let [drover, docker] = Client::both(&lab, "m1");
    lab.load_on_all_hosts(&image_archive("busybox"));
    let dir = tempfile::tempdir().unwrap();
    let file = |name: &str, content: &str| {
        let path = dir.path().join(name);
        fs::write(&path, content).unwrap();
        path.display().to_string()
    };
    drover.run(&format!("secret create --label of=test key {}", file("key", VALUE))).success();
    docker.run(&format!("secret create next {}", file("next", "another"))).success();
    docker.run(&format!("config create --template-driver golang site {}", file("site", CONFIG))).success();
    drover.run("secret inspect key").prints(&["\"of\": \"test\""]);

    let flags = "service create --detach --name web --replicas 2 --constraint node.hostname==w1 --env COLOUR=red \
                 --hostname 'web-{{.Task.Slot}}' --secret source=key,uid=33,mode=0400 \
                 --stop-grace-period 1s --config source=site,target=/etc/site";
    docker.run(&format!("{flags} busybox sh -c '{PRINT_ATTRIBUTES}'")).success();
    let web = Service::named(&lab, "m1", "web");
    let (tasks, _) = web.wait_until_running(2);
    let sum = "c01a79f1439b15211dfdadc828286bd6";
    for part in ["33 400", sum, "slot 1 of web on w1 is red", "slot 2 of web on w1 is red", "web-2"] {
        docker.wait_for_output("service logs --raw web", part);
    }
    for client in [drover, docker] {
        client.run("secret rm key").fails_with(&["secret 'key' is in use by the following service: web"]);
    }
    for host in lab.hosts() {
        no_file_holds(&lab.host_dir(host), VALUE);
    }

    worker_keeps_secrets_without_a_manager(&lab);
    assert_eq!(web.wait_until_running(2).0.len(), 2);
    let ids = |tasks: &std::collections::BTreeSet<crate::support::Task>| {
        tasks.iter().map(|task| task.id.clone()).collect::<Vec<_>>()
    };
    assert_eq!(ids(&web.wait_until_running(2).0), ids(&tasks), "no task was replaced");

    drover.run("service update --secret-rm key --secret-add source=next,target=key web").success();
    docker.run("secret rm key").success();
    let invalid_template = file("wrong", "{{secret \"nothing\"}}");
    docker.run(&format!("config create --template-driver golang wrong {invalid_template}")).success();
    let wrong = Service::create(&lab, "m1", "wrong", "--config wrong --restart-condition none busybox true");
    wrong.wait_for_error("expanding config wrong failed: secret target nothing not found");
    drover.run("service create '--env=A={{.Nope}}' busybox").fails_with(&["expanding env failed"]);
    wrong.remove();
    web.remove();
    lab.wait_until_clean();
}

/// Kills the only manager, and restarts the worker's daemon. Running containers keep their secrets.
fn worker_keeps_secrets_without_a_manager(lab: &Lab) {
    let before = lab.containers("w1");
    lab.run_lab("kill", &["--daemon", "m1"]).success();
    lab.run_lab("kill", &["--daemon", "w1"]).success();
    lab.run_lab("start", &["w1"]).success();
    eventually("the worker's daemon answers again", || lab.drover("w1", "ps -q").into_result());
    for id in before.keys() {
        lab.drover("w1", &format!("exec {id} cat /run/secrets/key")).prints(&[VALUE]);
    }
    assert_eq!(lab.containers("w1").keys().collect::<Vec<_>>(), before.keys().collect::<Vec<_>>());
    lab.run_lab("start", &["m1"]).success();
    eventually("the manager answers again", || lab.drover("m1", "node ls").into_result());
}

fn no_file_holds(dir: &Path, text: &str) {
    let found = std::process::Command::new("grep").args(["-rl", text]).arg(dir).output().unwrap();
    assert_eq!(String::from_utf8_lossy(&found.stdout), "", "files that contain a secret");
}
