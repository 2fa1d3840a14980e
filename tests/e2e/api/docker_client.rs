//! The unmodified docker client, connected to a host's daemon.

use crate::support::{BackgroundProcess, Lab, Service, box_archive, eventually, eventually_prints};

#[test]
fn docker_client_drives_the_cluster() {
    let lab = Lab::start("docker", 1, 1);
    eventually("two ready nodes", || {
        let text = lab
            .docker("m1", "node ls --format '{{.Hostname}} {{.Status}} {{.ManagerStatus}}'")
            .into_result()?;
        if text.contains("m1 Ready Leader") && text.contains("w1 Ready") { Ok(()) } else { Err(text) }
    });
    about_the_daemon(&lab);
    images(&lab);
    let events = lab.host_dir("m1").join("events");
    let file = std::fs::File::create(&events).unwrap();
    let mut following = lab.command_on("m1", &["docker", "events", "--format", "{{.Type}} {{.Action}}"]);
    let _following = BackgroundProcess::start_redirected(following.stdout(file));
    // Events before the client has subscribed are not sent, and nothing shows when it has.
    eventually("the client receives events", || {
        lab.docker("m1", "node update --label-add heard=no w1").success();
        lab.docker("m1", "node update --label-rm heard w1").success();
        let text = std::fs::read_to_string(&events).unwrap();
        if text.contains("node update") { Ok(()) } else { Err(text) }
    });
    services(&lab);
    eventually("events of the service", || {
        let text = std::fs::read_to_string(&events).unwrap();
        let all = ["service create", "service update", "service remove"];
        if all.iter().all(|event| text.contains(event)) { Ok(()) } else { Err(text) }
    });
}

fn about_the_daemon(lab: &Lab) {
    lab.docker("m1", "version").prints(&["Client:", "Server:", "API version:"]);
    lab.docker("m1", "info").prints(&["Swarm: active", "Is Manager: true", "Managers: 1", "Nodes: 2"]);
    lab.docker("w1", "info").prints(&["Swarm: active", "Is Manager: false"]);
    lab.docker("m1", "swarm join-token worker").prints(&["To add a worker to this swarm", "SWMTKN-1-"]);
    let old_token = lab.docker("m1", "swarm join-token -q worker").success();
    let new_token = lab.docker("m1", "swarm join-token --rotate -q worker").success();
    assert_ne!(old_token, new_token);
    lab.docker("w1", "node ls").fails_with(&["This node is not a swarm manager"]);
    lab.docker("m1", "node inspect w1 --format '{{.Spec.Role}} {{.Status.State}}'").prints(&["worker ready"]);
    lab.docker("m1", "node update --label-add disk=ssd w1").success();
    lab.docker("m1", "node inspect w1 --format '{{.Spec.Labels.disk}}'").prints(&["ssd"]);
}

fn images(lab: &Lab) {
    let dir = tempfile::tempdir().unwrap();
    let archive = box_archive(dir.path());
    for host in lab.hosts() {
        lab.docker(host, &format!("image load -i {}", archive.display()))
            .prints(&["Loaded image: test/box:1"]);
    }
    lab.docker("m1", "image ls").prints(&["test/box", "drover/whoami"]);
    lab.docker("m1", "image inspect test/box:1 --format '{{.Os}}/{{.Architecture}}'")
        .prints(&["linux/amd64"]);
    lab.docker("m1", "image inspect nothing:1").fails_with(&["No such image: nothing:1"]);
    // Nothing listens on this port: the error names the address.
    lab.docker("m1", "image pull 127.0.0.1:9/nothing:1").fails_with(&["127.0.0.1:9"]);
    lab.docker("w1", "image rm test/box:1").prints(&["Untagged: test/box:1"]);
    lab.docker("w1", &format!("image load -q -i {}", archive.display())).success();
}

fn services(lab: &Lab) {
    let create = "service create --name web --replicas 2 --env COLOUR=red --label team=a --publish 8080:8080 \
                  --detach drover/whoami";
    let id = lab.docker("m1", create).success();
    assert_eq!(id.len(), 25, "{id}");
    let web = Service::named(lab, "m1", "web");
    web.wait_until_running(2);
    eventually_prints(&["web", "replicated", "2/2", "*:8080->8080/tcp"], || lab.docker("m1", "service ls"));
    lab.docker("m1", "service ps web").prints(&["web.1", "web.2", "Running"]);
    lab.docker("m1", "service inspect --pretty web").prints(&["Name:", "web", "COLOUR=red", "Replicas:"]);
    lab.docker("m1", "service scale --detach web=4").prints(&["web scaled to 4"]);
    web.wait_until_running(4);
    // A task is running before its program has printed anything.
    eventually("each replica has logged its start", || {
        let logs = lab.docker("m1", "service logs web").success();
        if logs.matches("answers on port").count() == 4 { Ok(()) } else { Err(logs) }
    });
    lab.docker("m1", "node ps w1").prints(&["web."]);
    lab.docker("m1", "service create --detach --name web drover/whoami").fails_with(&["already exists"]);
    lab.docker("m1", "service rm web").prints(&["web"]);
    lab.docker("m1", "service inspect web").fails_with(&["no such service: web"]);
    lab.wait_until_clean();
}
