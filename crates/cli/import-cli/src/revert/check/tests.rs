use serde_json::json;
use swarm_import::{Finding, Replica, Service};

use super::*;
use crate::response::decode;
use crate::transfer::observation::ServiceState;

/// Service `db` after a switch, with volume `data` on the first of the nodes `a` and `b`.
struct Switched {
    original: Value,
    slot: u64,
    plan_findings: Vec<Finding>,
    swarm_nodes: [Value; 2],
    services: Vec<Value>,
    copies: Vec<Value>,
    volumes: Vec<Volume>,
    dockerd: engine_json::import::Dockerd,
}

fn spec(name: &str, source: &str) -> Value {
    let kind = if source.starts_with('/') { "bind" } else { "volume" };
    json!({"Name": name, "Mode": {"Replicated": {"Replicas": 1}}, "TaskTemplate": {"Networks": [{"Target": "net"}],
        "Placement": {"Constraints": ["node.id==a"]},
        "ContainerSpec": {"Image": "db", "Mounts": [{"Type": kind, "Source": source, "Target": "/data"}]}}})
}

fn findings(change: impl FnOnce(&mut Switched)) -> Findings {
    let replicas = vec![Replica { service: "db".into(), slot: 1 }];
    let mut state = Switched {
        original: spec("db", "data"),
        slot: 1,
        plan_findings: Vec::new(),
        swarm_nodes: ["a", "b"].map(|id| {
            json!({"ID": id, "Description": {"Hostname": id}, "Status": {"State": "ready"},
                "Spec": {"Availability": "active", "Labels": {"disk": "ssd"}}})
        }),
        services: vec![json!({"ID": "db", "Spec": spec("db", "data")})],
        copies: vec![json!({"Name": "data", "NodeID": "a", "Status": "bound", "Replicas": ["db.1"]})],
        volumes: vec![Volume { name: "data".into(), node: "a".into(), replicas }],
        dockerd: engine_json::import::Dockerd {
            tags: [("db:latest".into(), "id".into())].into(),
            digests: vec!["sha256:1".into()],
            ..Default::default()
        },
    };
    change(&mut state);
    let (mut node, mut group, mut planned) = (Node::default(), Group::default(), Service::default());
    (node.swarm_id, node.hostname, node.id) = ("a".into(), "a".into(), Some("a".into()));
    (node.dockerd, group.volumes) = (Some(state.dockerd), state.volumes.clone());
    group.findings = state.plan_findings;
    (planned.name, planned.spec) = ("db".into(), state.original);
    let record = Record { running: 1, nodes: vec!["a".into()], volumes: state.volumes, ..Record::default() };
    let stopped = record::stop(&planned.spec, record).unwrap();
    let service = Observation {
        planned: &planned,
        record: record::read(&stopped).unwrap(),
        swarm: ServiceState { service: json!({"Spec": stopped}), tasks: Vec::new() },
        drover: ServiceState {
            service: state.services.first().cloned().unwrap_or_default(),
            tasks: vec![decode(json!({"NodeID": "a", "Slot": state.slot, "Status": {"State": "running"}}))],
        },
        has_container: false,
    };
    let mut other = Node::default();
    (other.swarm_id, other.hostname) = ("b".into(), "b".into());
    other.dockerd.clone_from(&node.dockerd);
    let clusters = Clusters {
        nodes: &[node, other],
        swarm_nodes: &state.swarm_nodes.map(decode::<ClusterNode>),
        drover_nodes: &[],
        drover_services: &state.services,
        copies: &decode::<Vec<VolumeCopy>>(state.copies.into()),
    };
    run(clusters, &group, &[service]).unwrap()
}

#[track_caller]
fn assert_refused(expected: &str, change: impl FnOnce(&mut Switched)) {
    let refusals = findings(change).refusals;
    assert!(matches!(&refusals[..], [only] if only.contains(expected)), "{refusals:?}");
}

fn add_mount(spec: &mut Value, source: &str, target: &str) {
    let mounts = spec["TaskTemplate"]["ContainerSpec"]["Mounts"].as_array_mut().unwrap();
    mounts.push(json!({"Type": "volume", "Source": source, "Target": target}));
}

fn risks(change: impl FnOnce(&mut Switched)) -> Vec<Risk> {
    findings(change).risks.into_iter().map(|(risk, _)| risk).collect()
}

impl Switched {
    /// Creates a volume in Docker that is named after its type.
    fn create_device(&mut self, kind: &str) {
        self.dockerd.volumes.push(engine_json::import::Volume {
            name: kind.into(),
            location: Location::External,
            options: [("type".into(), kind.into()), ("device".into(), ":/db".into())].into(),
            needs_copy: false,
            reason: String::new(),
        });
    }

    fn mount(&mut self, service: &str) {
        let (volume, container, service_id) = ("data".into(), "backup".into(), service.into());
        self.dockerd.drover_mounts.push(engine_json::import::DroverMount { volume, container, service_id });
    }

    fn constrain(&mut self, constraints: &[&str]) {
        self.original["TaskTemplate"]["Placement"]["Constraints"] = json!(constraints);
    }
}

#[test]
fn own_tasks_and_unused_nodes_are_no_obstacle() {
    let found = findings(|state| {
        state.mount("db");
        state.mount("removed");
        state.constrain(&[
            "node.labels.disk == SSD",
            "engine.labels.x!=y",
            "node.ip==10.0.0.0/8",
            "node.id!=b",
        ]);
        state.swarm_nodes[1]["Spec"]["Availability"] = json!("drain");
    });

    assert_eq!(found, Findings::default());
}

#[test]
fn interrupted_revert_continues_with_paused_nodes() {
    let found = findings(|state| {
        state.services.clear();
        state.swarm_nodes[0]["Spec"]["Availability"] = json!("pause");
    });

    assert_eq!(found, Findings::default());
}

#[test]
fn other_users_of_a_volume_are_refused() {
    assert_refused("`drover rm backup` on a", |state| state.mount(""));
    assert_refused("service job uses", |state| state.services.push(json!({"Spec": spec("job", "data")})));
    assert_refused("container backup", |state| {
        state.services.push(json!({"ID": "job", "Spec": spec("job", "{{.Service.Labels.volume}}")}));
        state.mount("job");
    });
    assert_refused("Docker's container", |state| {
        let volumes = vec!["data".into()];
        state.dockerd.containers.push(engine_json::import::Container {
            started: true,
            volumes,
            ..Default::default()
        });
    });
}

#[test]
fn service_that_swarm_cannot_place_is_refused() {
    assert_refused("active a", |state| state.swarm_nodes[0]["Spec"]["Availability"] = json!("drain"));
    assert_refused("a is down", |state| state.swarm_nodes[0]["Status"]["State"] = json!("down"));
    assert_refused("a does not meet", |state| state.constrain(&["node.hostname==b"]));
    assert_refused("too few nodes", |state| {
        state.volumes.clear();
        state.constrain(&["node.labels.disk!=ssd"]);
    });
}

#[test]
fn replaced_volume_is_refused() {
    assert_refused("at /data in Drover", |state| state.services[0]["Spec"] = spec("db", "restored"));
    assert_refused("at /data in Drover", |state| {
        add_mount(&mut state.original, "new", "/new");
        state.services[0]["Spec"] = spec("db", "new");
    });
    assert_refused("at /data in Drover", |state| {
        state.original = spec("db", "{{.Service.Labels.volume}}");
        state.services[0]["Spec"] = state.original.clone();
        state.original["Labels"] = json!({"volume": "data"});
        state.services[0]["Spec"]["Labels"] = json!({"volume": "new"});
    });
    assert_refused("at /data in Drover", |state| {
        state.services[0]["Spec"]["TaskTemplate"]["ContainerSpec"]["Mounts"][0]["VolumeOptions"] =
            json!({"Subpath": "new"});
    });
}

#[test]
fn what_stays_behind_gets_a_warning() {
    let found = findings(|state| {
        state.original = spec("db", "/srv");
        state.services = ["db", "new"].map(|name| json!({"Spec": spec(name, "/srv")})).into();
        state.copies.push(json!({"Name": "more", "Node": "b", "Status": "bound", "Replicas": ["db.2"]}));
    });

    assert_eq!((found.refusals.len(), found.warnings.len()), (0, 3), "{found:?}");
    for (warning, part) in found.warnings.iter().zip(["also mounts /srv", "overlay", "more on b"]) {
        assert!(warning.contains(part), "{warning}");
    }
}

#[test]
fn service_that_runs_once_is_a_risk() {
    let found =
        findings(|state| state.original["TaskTemplate"]["RestartPolicy"]["Condition"] = json!("on-failure"));

    assert_eq!(found.risks, [(Risk::Rerun, "tasks of db have ended, and run again in Swarm".into())]);
}

#[test]
fn missing_image_is_a_risk_and_another_one_gets_a_warning() {
    for (image, risks, warnings) in [
        ("docker.io/library/db", 0, 0),
        ("db:latest@sha256:1", 0, 0),
        ("db:latest@sha256:2", 1, 0),
        ("db:1", 1, 1),
    ] {
        let found = findings(|state| state.original["TaskTemplate"]["ContainerSpec"]["Image"] = json!(image));

        assert_eq!((found.risks.len(), found.warnings.len()), (risks, warnings), "{image}: {found:?}");
    }
}

#[test]
fn replica_that_may_leave_its_data_is_a_risk() {
    for (source, is_local) in
        [("/srv", true), ("h-{{.Node.Hostname}}", true), ("zfs", true), ("nfs", false), ("/proc", false)]
    {
        for (constraint, may_move) in [("node.id!=c", true), ("node.id==b", true), ("node.id==a", false)] {
            for services in [0, 1] {
                let found = risks(|state| {
                    state.original = spec("db", source);
                    state.services = vec![json!({"Spec": state.original}); services];
                    state.volumes =
                        vec![Volume { name: "h-a".into(), node: "a".into(), replicas: Vec::new() }];
                    state.create_device("nfs");
                    state.create_device("zfs");
                    state.constrain(&[constraint]);
                });

                assert_eq!(
                    found,
                    (is_local && may_move).then_some(Risk::HostPath).as_slice(),
                    "{source} {constraint}"
                );
            }
        }
    }
}

#[test]
fn storage_that_swarm_does_not_get_is_a_risk() {
    let added = risks(|state| add_mount(&mut state.services[0]["Spec"], "new", "/data/tables"));
    let created_in_drover = risks(|state| {
        state.original["Mode"] = json!({"Global": {}});
        state.volumes.clear();
    });
    let other_export = risks(|state| {
        state.original = spec("db", "nfs");
        state.original["TaskTemplate"]["ContainerSpec"]["Mounts"][0]["VolumeOptions"] =
            json!({"DriverConfig": {"Options": {"type": "nfs", "device": ":/new"}}});
        state.services[0]["Spec"] = state.original.clone();
        state.create_device("nfs");
    });

    assert_eq!([added, created_in_drover, other_export], [[Risk::ChangedStorage]; 3]);
}

#[test]
fn other_number_of_replicas_gets_a_warning() {
    let found = findings(|state| state.original["Mode"]["Replicated"]["Replicas"] = json!(0));

    assert_eq!(found.warnings, ["db returns from 1 to 0 replicas"]);
}

#[test]
fn return_to_a_slot_that_drover_has_scaled_down_is_a_risk() {
    assert_eq!(risks(|state| state.slot = 2), [Risk::ChangedStorage]);
}

#[test]
fn need_to_pause_nodes_is_announced() {
    let found = findings(|state| {
        state.original["Mode"]["Replicated"]["Replicas"] = json!(3);
        for slot in [2, 3] {
            let replicas = vec![Replica { service: "db".into(), slot }];
            state.volumes.push(Volume { name: slot.to_string(), node: "b".into(), replicas });
        }
    });

    assert!(found.warnings.iter().any(|it| it.contains("pause nodes")), "{found:?}");
}

#[test]
fn volume_that_the_plan_cannot_locate_is_a_risk_also_without_replicas() {
    let found = risks(|state| {
        state.original["Mode"]["Replicated"]["Replicas"] = json!(0);
        state.volumes.clear();
        state.plan_findings.push(Finding {
            level: Level::Refused,
            object: "volume data".into(),
            message: String::new(),
        });
    });

    assert_eq!(found, [Risk::ChangedStorage]);
}

#[test]
fn other_image_under_the_same_tag_gets_a_warning() {
    for (old, new, tagged_in_drover, warnings) in [
        ("db", "db", "sha256:copy", 0),
        ("db", "db", "sha256:2", 1),
        ("db", "db@sha256:copy", "sha256:2", 0),
        ("db", "db@sha256:2", "sha256:copy", 1),
        ("db@sha256:1", "db@sha256:1", "sha256:2", 0),
        ("db@sha256:1", "db@sha256:2", "sha256:copy", 1),
    ] {
        let found = findings(|state| {
            state.original["TaskTemplate"]["ContainerSpec"]["Image"] = json!(old);
            state.services[0]["Spec"]["TaskTemplate"]["ContainerSpec"]["Image"] = json!(new);
            state.dockerd.copied_images.insert("id".into(), "sha256:copy".into());
            state.dockerd.drover_tags.insert("db:latest".into(), tagged_in_drover.into());
        });

        assert_eq!(found.warnings.len(), warnings, "{old} {new}: {found:?}");
    }
}

#[test]
fn volume_that_no_constraint_protects_gets_a_warning() {
    let found = findings(|state| {
        state.constrain(&[]);
        state.swarm_nodes[1]["Spec"]["Availability"] = json!("pause");
    });

    assert!(
        matches!(&found.warnings[..], [only] if only.contains("keeps db with volume data on a")),
        "{found:?}"
    );
}
