//! What commands say about data: the volumes of all nodes, and the warnings of drains and updates.

use crate::support::{Client, Lab, Service, eventually};

const LIST: &str =
    "volume ls --all-nodes --format '{{.Name}} {{.Node}} {{.NodeState}} {{.Status}} [{{.Replicas}}]'";
const STACK: &str = "services: {db: {image: busybox, command: [sleep, \"1000\"], stop_grace_period: 0s, volumes: [data:/data]}}
volumes: {data: {name: data}}";

#[test]
fn commands_explain_their_effect_on_data() {
    let lab = Lab::start_for_faults("volume-listing", 1, 1);
    Client { lab: &lab, host: "m1", program: "drover" }.load("busybox");
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(file.path(), STACK).unwrap();
    let stack = format!("--resolve-image never -c {} shop", file.path().display());
    lab.drover("m1", "node update --availability pause m1").success();
    lab.drover("m1", &format!("stack deploy -d {stack}")).success();
    Service::named(&lab, "m1", "shop_db").wait_until_running(1);
    lab.drover("m1", "node update --availability active m1").success();

    wait_for_list(&lab, "data w1 ready bound [shop_db.1]");
    lab.drover("m1", "volume inspect --all-nodes data").prints(&["\"Node\": \"w1\"", "\"shop_db.1\""]);
    lab.drover("m1", "volume inspect --all-nodes dat").fails_with(&["no such volume on any node: dat"]);
    lab.drover("w1", "volume ls --all-nodes").fails_with(&["not a swarm manager"]);
    assert_eq!(lab.drover("m1", "volume ls -q").success(), "");

    second_copy_is_reported(&lab);
    drain_names_the_volume(&lab, &stack);
    updates_warn_and_refuse(&lab);

    lab.run_lab("kill", &["w1"]).success();
    wait_for_list(&lab, "data m1 ready unbound []\ndata w1 down bound [shop_db.1]");
}

fn wait_for_list(lab: &Lab, expected: &str) {
    eventually(&format!("the list is {expected}"), || {
        let list = lab.drover("m1", LIST).into_result()?;
        if list == expected { Ok(()) } else { Err(list) }
    });
}

fn second_copy_is_reported(lab: &Lab) {
    lab.sh("m1", "tar -c -C /etc hostname | drover volume import data").success();

    wait_for_list(lab, "data m1 ready unbound []\ndata w1 ready bound [shop_db.1]");
    for command in ["volume ls --all-nodes", "info"] {
        let output = lab.sh("m1", &format!("drover {command} 2>&1")).success();
        assert!(
            output.lines().any(|line| line.contains("WARNING: ") && line.contains("volume data")),
            "{output}"
        );
    }
    assert_eq!(lab.sh("m1", "drover volume ls --all-nodes -q 2>/dev/null").success(), "data");
    assert_eq!(lab.sh("m1", "drover volume ls --all-nodes -q --filter name=other 2>&1").success(), "");
}

fn drain_names_the_volume(lab: &Lab, stack: &str) {
    let warnings = lab.sh("m1", "drover node update --availability drain w1 2>&1 >/dev/null").success();
    let plan = lab.drover("m1", &format!("stack plan {stack}")).success();

    assert!(warnings.starts_with("WARNING: service shop_db would have no running replica: "), "{warnings}");
    assert!(warnings.contains("volume data") && warnings.contains("w1"), "{warnings}");
    assert!(plan.lines().any(|line| line.contains("1 pending: ") && line.contains("volume data")), "{plan}");
}

fn updates_warn_and_refuse(lab: &Lab) {
    let update = |flags: &str| {
        lab.sh("m1", &format!("docker service update --detach --no-resolve-image {flags} shop_db 2>&1"))
    };
    let options = "volume-opt=type=tmpfs,volume-opt=device=tmpfs";

    update("--update-order start-first").prints(&["several tasks share volume data"]);
    let add_options =
        format!("service update --detach --mount-add source=data,target=/data,{options} shop_db");
    lab.drover("m1", &add_options).fails_with(&["would hide the files of", "use another volume name"]);
    lab.drover("m1", "service update --detach --fencing-timeout 30s shop_db").fails_with(&["use stop-first"]);
}
