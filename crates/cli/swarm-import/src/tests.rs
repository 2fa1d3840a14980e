//! Plans for small swarms with the nodes `a` and `b`, which are `new-a` and `new-b` in Drover.

use engine_json::import::{Container, Dockerd, Location};
use serde_json::json;

use super::*;
use crate::view::View;

mod copies;
mod environment;
mod identity;
mod nodes;
mod risks;

#[derive(Default)]
struct Sides {
    state: State,
    cluster: Cluster,
}

fn object(id: &str, mut json: Value) -> crate::swarm_state::Object {
    json["ID"] = id.into();
    crate::swarm_state::Object { id: id.into(), json, ..Default::default() }
}

fn mounting(source: &str) -> Value {
    json!({"TaskTemplate": {"ContainerSpec": {"Mounts": [{"Type": "volume", "Source": source, "Target": "/data"}]}}})
}

fn attached(networks: &[&str]) -> Value {
    json!({"TaskTemplate": {"Networks": Value::from_iter(networks.iter().map(|id| json!({"Target": id})))}})
}

fn network(name: &str, subnet: &str) -> Value {
    json!({"Id": name, "Name": name, "Scope": "swarm", "Driver": "overlay", "Ingress": name == "ingress",
        "IPAM": {"Config": [{"Subnet": subnet}]}})
}

impl Sides {
    fn new() -> Self {
        let mut sides = Self::default();
        for name in ["a", "b"] {
            let node = json!({"ID": format!("new-{name}"), "Description": {"Hostname": name},
                "Status": {"State": "ready"}, "Spec": {"Availability": "active"}});
            sides.state.nodes.push(object(name, node.clone()));
            sides.cluster.nodes.push(node);
            sides.dockerd(name).node_id = name.into();
            sides.dockerd(name).data_root = "/var/lib/docker".into();
        }
        sides
    }

    /// Returns a swarm whose service `db` mounts a volume, with [`Self::tasks`] and [`Self::volumes`].
    fn with_database(source: &str, tasks: &str, copies: &str) -> Self {
        let mut sides = Self::new();
        sides.service("db", mounting(source));
        sides.tasks("db", tasks);
        sides.volumes(copies);
        sides
    }

    fn dockerd(&mut self, node: &str) -> &mut Dockerd {
        self.cluster.dockerds.entry(format!("new-{node}")).or_default()
    }

    fn service(&mut self, name: &str, mut spec: Value) -> &mut Value {
        spec["Name"] = name.into();
        spec["TaskTemplate"]["ContainerSpec"]["Image"] = format!("example.com:5000/{name}:1").into();
        self.state.services.push(object(name, json!({"Spec": spec})));
        &mut self.state.services.last_mut().unwrap().json
    }

    /// Adds tasks, oldest first, each as `SLOT:NODE:STATE`.
    fn tasks(&mut self, service: &str, tasks: &str) {
        for (age, task) in tasks.split_whitespace().enumerate() {
            let parts: Vec<&str> = task.split(':').collect();
            let task = json!({"ServiceID": service, "Slot": parts[0].parse::<u64>().unwrap(), "NodeID": parts[1],
                "CreatedAt": age.to_string(), "DesiredState": "running",
                "Status": {"State": parts[2], "ContainerStatus": {"ContainerID": "c"}}});
            self.state.tasks.push(object("task", task));
        }
        let spec = &mut self.state.services.iter_mut().find(|it| it.id == service).unwrap().json["Spec"];
        if spec["Mode"].is_null() {
            spec["Mode"] = json!({"Replicated": {"Replicas": tasks.matches("running").count().max(1)}});
        }
    }

    /// Adds volumes in the order of their names, each as `NAME@NODE`.
    fn volumes(&mut self, copies: &str) {
        for (name, node) in copies.split_whitespace().map(|copy| copy.split_once('@').unwrap()) {
            let (name, location, reason) = (name.into(), Location::Docker, String::new());
            self.dockerd(node).volumes.push(engine_json::import::Volume {
                name,
                location,
                options: BTreeMap::new(),
                needs_copy: false,
                reason,
            });
        }
    }

    fn plan(&self) -> Plan {
        plan(&self.state, &self.cluster, Options::default())
    }

    #[track_caller]
    fn assert_prints(&self, parts: &[&str]) {
        let text = self.plan().to_text();
        let words = text.split_whitespace().collect::<Vec<_>>().join(" ");
        parts.iter().for_each(|part| assert!(words.contains(part), "{part:?} is not in\n{text}"));
    }
}

#[test]
fn stacks_overlays_and_volumes_connect_services_but_ingress_and_host_do_not() {
    let mut sides = Sides::new();
    for name in ["host", "ingress", "front", "back"] {
        sides.state.networks.push(object(name, network(name, "10.0.0.0/24")));
    }
    sides.state.networks[0].json["Labels"] = json!({"com.docker.swarm.predefined": "true"});
    sides.service("a", attached(&["front"]));
    sides.service("b", attached(&["back"]))["Spec"]["Labels"] = json!({model::STACK_LABEL: "shop"});
    sides.service("c", attached(&["front", "back"]));
    sides.service("d", mounting("e"))["Spec"]["Labels"] = json!({model::STACK_LABEL: "shop"});
    sides.service("e", mounting("{{.Service.Name}}"));
    for name in ["x", "y"] {
        sides.service(name, attached(&["host"]))["Spec"]["EndpointSpec"] =
            json!({"Ports": [{"TargetPort": 80}]});
    }

    sides.assert_prints(&["Group shop: ready services a, b, c, d, e Group x", "Groups: 3 ready"]);
    let plan = sides.plan();
    assert!(plan.group("e").unwrap().has_storage && !plan.group("x").unwrap().has_storage);
}

#[test]
fn replica_gets_the_copy_on_which_it_has_last_run_or_is_refused() {
    for (source, tasks, copies, expected) in [
        ("v", "1:a:failed 1:b:running", "v@a v@b", "db volume v on b, for db.1 risk"),
        (
            "v",
            "1:a:failed 1:b:running",
            "v@a v@b",
            "node a: volumes that no replica uses there stay in Docker: v",
        ),
        ("v", "1:a:running 1:b:failed", "v@a v@b", "db volume v on a, for db.1 risk"),
        ("v", "1:a:shutdown 1:b:rejected", "v@a", "db volume v on a, for db.1 warning service"),
        ("v", "2:b:running 5:a:running", "v@a v@b", "v on b, for db.1 volume v on a, for db.2 Groups"),
        ("v", "", "v@b", "db volume v on b, for db.1 warning volume v: its only copy"),
        ("v", "", "v@a v@b", "refused volume v: no task shows which copy counts"),
        ("v", "", "", "services db Groups: 1 ready"),
        ("v{{.Task.Slot}}", "1:a:running", "v1@a v2@b", "v1 on a, for db.1 volume v2 on b, for db.2"),
        (
            "v{{.Task.Slot}}",
            "1:a:running 3:b:running",
            "v1@a v3@b",
            "is used in slot 3, but slot 2 is vacant",
        ),
        ("v{{.Node.Hostname}}", "1:b:running", "vb@b", "volume vb on b"),
        ("v{{.Node.Hostname}}", "", "vb@b", "volume vb on b"),
        ("v{{.Node.ID}}", "1:b:running", "vb@b", "1 refused"),
        ("v{{.Task.Name}}", "1:b:running", "", "depends on the id of the task"),
    ] {
        Sides::with_database(source, tasks, copies).assert_prints(&[expected]);
    }
}

#[test]
fn global_service_takes_all_copies_and_reports_their_obstacles() {
    let mut sides = Sides::new();
    sides.service("agent", mounting("v"))["Spec"]["Mode"] = json!({"Global": {}});
    sides.tasks("agent", "0:a:running");
    sides.volumes("v@a v@b");
    sides.dockerd("a").volumes[0].needs_copy = true;
    sides.dockerd("b").containers = vec![
        Container {
            name: "backup".into(),
            service_id: String::new(),
            started: true,
            volumes: vec!["v".into()],
            ..Container::default()
        },
        Container {
            name: "task".into(),
            service_id: "agent".into(),
            started: true,
            volumes: vec!["f".repeat(64)],
            ..Container::default()
        },
    ];

    sides.assert_prints(&[
        "v on a: it is copied",
        "refused volume v on b: the container backup",
        "anonymous volume ffff",
    ]);
}

#[test]
fn node_ids_assigned_ports_and_the_socket_are_rewritten() {
    let mut sides = Sides::new();
    let port = |published: u16| json!({"Protocol": "tcp", "TargetPort": 80, "PublishedPort": published});
    let socket = json!({"Type": "bind", "Source": "/var/run/docker.sock", "Target": "/var/run/docker.sock"});
    let spec = json!({"EndpointSpec": {"Ports": [port(0), port(80), port(0)]}, "TaskTemplate": {
        "Placement": {"Constraints": ["Node.ID == A", "node.id!=b", "node.labels.id==a"]},
        "ContainerSpec": {"Mounts": [socket]}}});
    sides.service("traefik", spec)["Endpoint"] = json!({"Ports": [port(80), port(30000), port(30001)]});

    let plan = sides.plan();

    let spec = &plan.groups[0].services[0].spec;
    assert_eq!(
        spec.spec_view().task_template().placement().constraints(),
        ["node.id==new-a", "node.id!=new-b", "node.labels.id==a"]
    );
    assert_eq!(spec.spec_view().endpoint_spec().ports(), [port(30000), port(80), port(30001)]);
    assert_eq!(spec.spec_view().task_template().container_spec().mounts()[0]["Source"], "/run/drover.sock");
    assert!(!plan.groups[0].has_storage);
    sides.assert_prints(&[
        "becomes node.id==new-a",
        "published on 30001",
        "becomes /run/drover.sock",
        "--traefik-labels",
        "--proxy-subnet",
    ]);
}

#[test]
fn unsupported_and_unknown_settings_are_named_with_their_service() {
    let container = |spec: Value| json!({"TaskTemplate": {"ContainerSpec": spec}});
    let plugin = json!({"Type": "volume", "Source": "v", "VolumeOptions": {"DriverConfig": {"Name": "ebs"}}});
    for (spec, expected) in [
        (container(json!({"Future": 1})), "ignored service x: TaskTemplate.ContainerSpec.Future"),
        (
            container(json!({"Privileges": {"SELinuxContext": {"User": "u"}}})),
            "refused service x: invalid SELinux",
        ),
        (container(json!({"Mounts": [plugin]})), "v has the driver ebs"),
        (
            json!({"TaskTemplate": {"LogDriver": {"Name": "loki"}}}),
            "refused service x: TaskTemplate.LogDriver",
        ),
        (
            json!({"EndpointSpec": {"Ports": [{"TargetPort": 9, "Protocol": "sctp"}]}}),
            "refused service x: port 9/sctp",
        ),
        (container(json!({"Hosts": ["host-gateway host"]})), "no longer the address of docker0"),
        (json!({"Labels": {"swarm.cronjob.schedule": "* * * * *"}}), "--cronjob-labels"),
        (container(json!({"Labels": {label::PRIVILEGED.name: "true"}})), "has no effect in Swarm"),
    ] {
        let mut sides = Sides::new();
        sides.service("x", spec);
        sides.state.services[0].unknown.push("Spec: field 77".into());

        sides.assert_prints(&[expected, "ignored service x: Spec: field 77"]);
    }
}

#[test]
fn completed_job_is_skipped_unless_asked_for() {
    let mut sides = Sides::new();
    sides.service("migrate", json!({"Mode": {"ReplicatedJob": {}}}));
    sides.tasks("migrate", "0:a:complete");

    let asked = plan(&sides.state, &sides.cluster, Options { completed_jobs: true });

    assert!(sides.plan().groups[0].services[0].is_skipped && !asked.groups[0].services[0].is_skipped);
}

#[test]
fn group_is_refused_for_a_missing_node_or_a_namesake() {
    let mut sides = Sides::new();
    sides.service("web", json!({}));
    sides.tasks("web", "1:b:running");
    sides.cluster.services.push(json!({"Spec": {"Name": "web"}}));
    sides.dockerd("b").node_id = "of-another-swarm".into();

    sides.assert_prints(&["refused node b: it has tasks", "refused service web: Drover has another service"]);
}

#[test]
fn node_follows_changes_of_swarm_and_keeps_its_own() {
    let mut sides = Sides::new();
    sides.state.nodes[0].json["Spec"]["Labels"] = json!({"old": "1", "zone": "1", "disk": "1"});
    sides.cluster.nodes[0]["Spec"] = sides.plan().nodes.remove(0).update.unwrap().1;
    sides.cluster.nodes[0]["Spec"]["Labels"]["disk"] = "own".into();
    assert!(sides.plan().nodes[0].update.is_none());
    sides.state.nodes[0].json["Spec"] =
        json!({"Labels": {"zone": "2", "disk": "1"}, "Availability": "drain"});
    sides.cluster.services.push(json!({"Spec": {"Labels": {label::IMPORT_ID.name: "x"}}}));

    let spec = sides.plan().nodes.remove(0).update.unwrap().1;

    assert_eq!(
        ["old", "zone", "disk"].map(|name| spec["Labels"][name].as_str()),
        [None, Some("2"), Some("own")]
    );
    assert_eq!(spec["Availability"], "active");
}

#[test]
fn namesake_without_encryption_does_not_stand_in_for_a_network() {
    let mut sides = Sides::new();
    sides.state.networks.push(object("net", network("net", "10.1.0.0/24")));
    sides.cluster.networks.push(network("net", "10.2.0.0/24"));
    sides.service("web", attached(&["net"]));
    sides.assert_prints(&["keep network net", "Subnet differs", "1 ready"]);

    sides.state.networks[0].json["Options"] = json!({"encrypted": ""});

    sides.assert_prints(&["Group web: refused services web refused network net: encrypted differs"]);
}

#[test]
fn networks_give_way_only_while_unused() {
    let mut sides = Sides::new();
    for (name, subnet) in [("ingress", "10.255.0.0/16"), ("new", "10.0.1.0/24")] {
        sides.state.networks.push(object(name, network(name, subnet)));
    }
    sides.cluster.networks = vec![network("ingress", "10.0.0.0/24"), network("old", "10.0.1.0/24")];
    sides.cluster.networks[1]["Labels"] = json!({label::IMPORT_ID.name: "gone"});
    sides.assert_prints(&["replace network ingress", "remove network old", "create network new"]);

    let mut spec = attached(&["old"]);
    spec["EndpointSpec"] = json!({"Ports": [{"TargetPort": 80}]});
    sides.cluster.services.push(json!({"Spec": spec}));

    assert!(!sides.plan().objects.iter().any(Object::releases_subnet));
}

#[test]
fn recorded_copy_takes_precedence_over_that_of_a_later_task() {
    let mut sides = Sides::new();
    let volume = Volume {
        name: "v".into(),
        node: "a".into(),
        replicas: vec![Replica { service: "db".into(), slot: 1 }],
    };
    let labels = json!({label::IMPORT_STATE.name: json!({"Volumes": [volume]}).to_string()});
    sides.service("db", mounting("v"))["Spec"]["Labels"] = labels;
    sides.tasks("db", "1:b:running");
    sides.volumes("v@a v@b");

    assert_eq!(sides.plan().groups[0].volumes, [volume]);
}

#[test]
fn running_service_is_refused_if_it_does_not_fit_the_node_of_its_volume() {
    let mut sides = Sides::new();
    sides.service("db", mounting("v"));
    sides.tasks("db", "1:b:running");
    sides.volumes("v@b");
    let mut plan = sides.plan();

    let spec = plan.service_to_validate(&plan.groups[0].services[0]).unwrap();
    plan.groups[0].services[0].add_forecast(&engine_json::DryRunResult {
        waiting: [("drained".into(), 1)].into(),
        warnings: vec!["service db: slow".into()],
        ..Default::default()
    });

    assert_eq!(spec.spec_view().task_template().placement().constraints(), ["node.id==new-b"]);
    assert_eq!(plan.groups[0].refusals()[1], "service db: 1 of its tasks would be pending: drained");
    assert!(plan.to_text().contains("warning  service db: slow"));
}

#[test]
fn copy_of_another_service_does_not_decide_for_a_replica_without_tasks() {
    for (copies, constraint, expected) in [
        ("v@a v@b", "node.platform.os==linux", "refused volume v: no task shows which copy counts for db"),
        ("v@a v@b", "node.hostname==b", "1 refused"),
        ("v@a v@b", "node.hostname==a", "volume v on a, for job.0, db.1"),
        ("v@a", "node.platform.os==linux", "volume v on a, for job.0, db.1"),
    ] {
        let mut sides = Sides::new();
        sides.service("db", mounting("v"))["Spec"]["TaskTemplate"]["Placement"] =
            json!({"Constraints": [constraint]});
        sides.service("job", mounting("v"))["Spec"]["Mode"] = json!({"ReplicatedJob": {}});
        sides.tasks("job", "0:a:complete");
        sides.volumes(copies);

        sides.assert_prints(&[expected]);
    }
}

#[test]
fn unbound_data_is_reported_unless_constraints_keep_the_replica_on_its_node() {
    let directory = json!({"DriverConfig": {"Options": {"o": "bind", "device": "/srv"}}});
    for mut mount in [
        json!({"Type": "bind", "Source": "/srv"}),
        json!({"Type": "volume", "Source": "directory", "VolumeOptions": directory}),
        json!({"Type": "volume", "Source": "external"}),
        json!({"Type": "volume", "Source": "v{{.Node.Hostname}}"}),
    ] {
        mount["Target"] = "/data".into();
        for (constraint, is_reported) in [
            ("node.platform.os==linux", true),
            ("node.labels.disk.type!=hdd", true),
            ("node.role==manager", true),
            ("node.labels.disk.type==SSD", false),
            ("node.hostname!=a", false),
            ("node.id==b", false),
        ] {
            let mut sides = Sides::new();
            sides.cluster.nodes[0]["Spec"]["Role"] = "manager".into();
            sides.state.nodes[1].json["Spec"]["Labels"] = json!({"disk.type": "ssd"});
            let task =
                json!({"ContainerSpec": {"Mounts": [mount]}, "Placement": {"Constraints": [constraint]}});
            sides.service("db", json!({"TaskTemplate": task}));
            sides.tasks("db", "1:b:running");
            sides.volumes("external@b vb@b");
            sides.dockerd("b").volumes[0].location = Location::External;

            let text = sides.plan().to_text();

            assert_eq!(
                text.contains("constrain the service to b") && text.contains("[host-path]"),
                is_reported,
                "{mount} {constraint}\n{text}"
            );
        }
    }
}

#[test]
fn tag_that_stands_for_several_images_is_reported() {
    for (image, tagged, architecture, is_reported) in [
        ("app:latest", ["1", "1"], "", false),
        ("app:latest", ["1", "2"], "", true),
        ("docker.io/library/app", ["2", "2"], "", true),
        ("app:latest", ["1", "2"], "aarch64", false),
        ("app:latest@sha256:1", ["1", "2"], "", false),
    ] {
        let mut sides = Sides::new();
        sides.service("web", json!({}))["Spec"]["TaskTemplate"]["ContainerSpec"]["Image"] = image.into();
        sides.state.nodes[1].json["Description"]["Platform"] = json!({"Architecture": architecture});
        let task = Container {
            service_id: "web".into(),
            image_id: "1".into(),
            started: true,
            ..Container::default()
        };
        sides.dockerd("a").containers.push(task);
        for (node, id) in ["a", "b"].into_iter().zip(tagged) {
            sides.dockerd(node).tags.insert("app:latest".into(), id.into());
        }

        let text = sides.plan().to_text();

        assert_eq!(text.contains("several images (1 runs on a, 2 is tagged"), is_reported, "{image}\n{text}");
        assert_eq!(text.contains("--accept-risk ambiguous-image"), is_reported);
    }
}

#[test]
fn exited_tasks_are_reported_unless_a_later_task_has_succeeded() {
    for (mode, tasks, expected) in [
        ("ReplicatedJob", "0:a:failed 1:a:complete", "warning service x: the job has failed"),
        ("ReplicatedJob", "0:a:failed 0:b:complete", "the job has completed"),
        ("GlobalJob", "0:a:rejected 0:b:complete", "the job has failed"),
        ("Replicated", "1:a:failed 1:a:ready", "its tasks fail in Swarm"),
        ("Replicated", "1:a:failed 1:a:running", "services x Groups"),
    ] {
        let mut sides = Sides::new();
        sides.service("x", json!({"Mode": {mode: {}}}));
        sides.tasks("x", tasks);

        sides.assert_prints(&[expected]);
    }
}

#[test]
fn failure_before_a_stop_is_reported_only_if_no_task_ran() {
    for running in [0, 1] {
        let mut sides = Sides::new();
        let record = json!({"Running": running}).to_string();
        sides.service("x", json!({"Labels": {label::IMPORT_STATE.name: record}}));
        sides.tasks("x", "1:a:failed");

        assert_eq!(sides.plan().to_text().contains("fail in Swarm"), running == 0);
    }
}

#[test]
fn group_in_both_clusters_or_in_neither_is_partial() {
    for (is_recorded, tasks, running_in_drover, expected) in [
        (true, "", None, "partial services x warning service x: it runs in neither cluster"),
        (true, "", None, "if it is not needed, run 'docker service rm x'"),
        (true, "1:a:running", None, "a switch or revert has not ended"),
        (false, "", Some(1), "partial services x warning service x: it is in Drover, but not stopped"),
        (true, "1:a:running", Some(1), "0 switched, 1 partial"),
        (true, "", Some(0), "switched services x warning service x: only 0 of 1 tasks"),
        (true, "", Some(1), "switched services x Groups"),
    ] {
        let mut sides = Sides::new();
        let record = json!({"Labels": {label::IMPORT_STATE.name: r#"{"Running": 1}"#}});
        sides.service("x", if is_recorded { record } else { json!({}) });
        sides.tasks("x", tasks);
        sides.cluster.services.extend(running_in_drover.map(|running| {
            json!({"Spec": {"Name": "x", "Labels": {label::IMPORT_ID.name: "x"}},
                "ServiceStatus": {"RunningTasks": running, "DesiredTasks": 1}})
        }));

        sides.assert_prints(&[expected]);
    }
}

#[test]
fn template_that_drover_cannot_expand_is_refused() {
    // `{{env "A"}}` and `{{env "A" | urlquery}}`
    for (data, expected) in
        [("e3tlbnYgIkEifX0=", "1 ready"), ("e3tlbnYgIkEiIHwgdXJscXVlcnl9fQ==", "cannot expand the template")]
    {
        for kind in ["Secret", "Config"] {
            let mut sides = Sides::new();
            let objects = if kind == "Secret" { &mut sides.state.secrets } else { &mut sides.state.configs };
            let spec = json!({"Name": "url", "Data": data, "Templating": {"Name": "golang"}});
            objects.push(object("url", json!({"Spec": spec})));
            let file = json!({"Name": "url", "UID": "0", "GID": "0"});
            let reference = json!({format!("{kind}ID"): "url", format!("{kind}Name"): "url", "File": file});
            sides
                .service("db", json!({"TaskTemplate": {"ContainerSpec": {format!("{kind}s"): [reference]}}}));

            sides.assert_prints(&[expected]);
        }
    }
}

#[test]
fn tasks_keep_the_mtu_of_their_network() {
    let mut sides = Sides::new();
    sides.state.networks.push(object("back", network("back", "10.0.1.0/24")));
    sides.state.networks[0].json["Options"] = json!({model::NetworkSpec::MTU_OPTION: "1300"});

    assert_eq!(sides.plan().objects[0].body["Options"][model::NetworkSpec::MTU_OPTION], "1250");
    sides.assert_prints(&["1300 becomes 1250"]);
}
