//! Which services need `--accept-risk`.

use super::*;

impl Sides {
    /// Creates the volume `v` with a device on `a`, and one on `b`.
    fn devices(&mut self, devices: [&str; 2]) {
        self.volumes("v@a v@b");
        for (node, device) in ["a", "b"].into_iter().zip(devices) {
            let volume = &mut self.dockerd(node).volumes[0];
            volume.location = Location::External;
            volume.options.insert("device".into(), device.into());
            volume.options.insert("type".into(), if device.starts_with(':') { "nfs" } else { "none" }.into());
        }
    }

    pub(super) fn risks(&self) -> Vec<Risk> {
        self.plan().groups.iter().flat_map(Group::risks).collect()
    }
}

fn binding(source: &str) -> Value {
    let mut spec = mounting(source);
    edit::Spec(&mut spec).mounts().items()[0]["Type"] = "bind".into();
    spec
}

fn mounting_device(source: &str, options: Value) -> Value {
    let mut spec = mounting(source);
    edit::Spec(&mut spec).mounts().items()[0]["VolumeOptions"]["DriverConfig"]["Options"] = options;
    spec
}

#[test]
fn data_of_one_host_is_a_risk_for_replicas_that_can_move() {
    let mut read_only = binding("/srv");
    edit::Spec(&mut read_only).mounts().items()[0]["ReadOnly"] = true.into();
    for (spec, is_local) in [
        (read_only, true),
        (mounting_device("", json!({"o": "bind", "device": "/srv"})), true),
        (mounting_device("v", json!({"type": "unknown", "device": "server:/db"})), true),
        (mounting_device("v", json!({"type": "nfs", "o": "addr=127.0.0.1", "device": ":/db"})), true),
        (mounting_device("v", json!({"type": "nfs", "device": "server:/{{.Node.Hostname}}"})), true),
        (binding("/srv"), true),
        (mounting("external"), true),
        (mounting_device("v", json!({"o": "bind", "device": "/srv"})), true),
        (mounting_device("v", json!({"type": "zfs", "device": "pool/db"})), true),
        (mounting_device("v", json!({"type": "nfs", "o": "addr=192.0.2.1", "device": ":/db"})), false),
        (mounting_device("v", json!({"type": "tmpfs", "device": "tmpfs"})), false),
    ] {
        for (mode, tasks, can_move) in [
            (json!({"Replicated": {"Replicas": 1}}), "1:b:running", true),
            (json!({"Replicated": {"Replicas": 0}}), "", false),
            (json!({"Global": {}}), "0:a:running 0:b:running", false),
        ] {
            let mut sides = Sides::new();
            sides.service("db", spec.clone())["Spec"]["Mode"] = mode;
            sides.tasks("db", tasks);
            sides.volumes("external@a external@b");
            for node in ["a", "b"] {
                sides.dockerd(node).volumes[0].location = Location::External;
            }

            assert_eq!(
                sides.risks(),
                (is_local && can_move).then_some(Risk::HostPath).as_slice(),
                "{spec} {tasks}"
            );
        }
    }
}

#[test]
fn only_system_paths_and_sockets_are_exempt_from_the_storage_checks() {
    let exempt = "/proc /sys /sys/fs/cgroup /dev/fuse /dev/log /dev/net/tun /etc/localtime /etc/timezone \
                  /run/app/api.sock /var/run/docker.sock";
    let checked = "/system /sys/../srv /dev /dev/sda /etc /run/app /srv/data.sock /run/../srv/data.sock";
    for (paths, risk) in [(exempt, None), (checked, Some(Risk::HostPath))] {
        for path in paths.split_whitespace() {
            let mut sides = Sides::new();
            sides.service("db", binding(path));
            sides.tasks("db", "1:b:running");

            assert_eq!(sides.risks(), risk.as_slice(), "{path}");
        }
    }
}

#[test]
fn global_service_is_blocked_if_another_node_has_its_role() {
    let mut sides = Sides::new();
    let spec = &mut sides.service("db", mounting("v"))["Spec"];
    spec["Mode"] = json!({"Global": {}});
    spec["TaskTemplate"]["Placement"] = json!({"Constraints": ["node.role==manager"]});
    sides.tasks("db", "0:b:running");
    sides.volumes("v@b");
    sides.cluster.nodes[0]["Spec"]["Role"] = "manager".into();

    sides.assert_prints(&["Group db: blocked", "risk [host-path] service db", "0 switched, 1 blocked"]);
}

#[test]
fn path_into_a_volume_blocks_the_group_of_that_volume() {
    let path = "/var/lib/docker/volumes/data/_data";
    for spec in [
        binding(path),
        binding("/var/log/../lib/docker/volumes/data"),
        mounting_device("alias", json!({"o": "bind", "device": path})),
        mounting_device("alias", json!({"type": "overlay", "o": format!("lowerdir=/a:{path}")})),
        mounting("v"),
    ] {
        let mut sides = Sides::new();
        sides.service("backup", spec)["Spec"]["Mode"] = json!({"Global": {}});
        sides.service("db", mounting("data"));
        sides.devices([path; 2]);

        sides.assert_prints(&["blocked services backup, db", "mount the volume by its name"]);
    }
}

#[test]
fn path_above_the_volumes_is_a_risk_unless_it_is_the_root() {
    for (path, risks) in [("/var/lib/docker/volumes", 1), ("/var/lib", 1), ("/", 0)] {
        let mut sides = Sides::new();
        sides.service("backup", binding(path))["Spec"]["Mode"] = json!({"Global": {}});

        assert_eq!(sides.risks().len(), risks, "{path}");
    }
}

#[test]
fn vacant_slot_is_refused_for_paths_and_devices() {
    let export = json!({"type": "nfs", "device": ":/{{.Task.Slot}}"});
    for spec in [binding("/srv/{{.Task.Slot}}"), mounting_device("v", export)] {
        let mut sides = Sides::new();
        sides.service("db", spec);
        sides.tasks("db", "1:a:running 3:a:running");

        sides.assert_prints(&["slot 2 is vacant", "1 refused"]);
    }
}

#[test]
fn mount_options_must_not_hide_the_files_of_any_slot() {
    let mut sides = Sides::new();
    sides.service("db", mounting_device("v{{.Task.Slot}}", json!({"type": "nfs", "device": ":/db"})));
    sides.tasks("db", "1:a:running 2:b:running");
    sides.volumes("v2@b");

    sides.assert_prints(&["on b it has local files", "1 refused"]);
}

#[test]
fn task_on_a_node_that_does_not_answer_may_have_anonymous_volumes() {
    let mut sides = Sides::new();
    sides.service("db", json!({}));
    sides.tasks("db", "1:b:running");
    sides.cluster.dockerds.remove("new-b");

    assert_eq!(sides.risks(), [Risk::AnonymousVolume]);
}

#[test]
fn only_a_task_that_swarm_does_not_replace_is_a_rerun() {
    let replicas = |count: u64| json!({"Replicated": {"Replicas": count}});
    for (mode, condition, tasks, is_rerun) in [
        (replicas(2), "on-failure", "1:a:running 2:a:complete", true),
        (replicas(1), "on-failure", "1:a:running 2:a:failed", false),
        (replicas(1), "none", "1:a:failed", true),
        (replicas(1), "none", "1:a:running", false),
        (replicas(0), "none", "1:a:complete", false),
        (json!({"Global": {}}), "none", "0:a:running 0:b:complete", true),
        (json!({"Global": {}}), "any", "0:a:running 0:b:failed", false),
        (json!({"ReplicatedJob": {}}), "none", "0:a:complete", false),
    ] {
        let mut sides = Sides::new();
        sides
            .service("x", json!({"Mode": mode, "TaskTemplate": {"RestartPolicy": {"Condition": condition}}}));
        sides.tasks("x", tasks);

        assert_eq!(sides.risks(), is_rerun.then_some(Risk::Rerun).as_slice(), "{mode} {condition} {tasks}");
    }
}

#[test]
fn risks_block_a_service_only_while_they_can_be_averted() {
    let all = [Risk::AnonymousVolume, Risk::HostPath, Risk::UnfinishedUpdate];
    for (is_recorded, tasks, is_in_drover, expected) in [
        (false, "1:b:running", false, &all[..]),
        (true, "1:b:running", false, &all),
        (false, "1:b:running", true, &[Risk::AnonymousVolume]),
        (true, "", false, &[]),
    ] {
        let mut sides = Sides::new();
        let service = sides.service("db", binding("/srv"));
        service["UpdateStatus"]["State"] = "paused".into();
        if is_recorded {
            service["Spec"]["Labels"] = json!({label::IMPORT_STATE.name: "{}"});
        }
        sides.tasks("db", tasks);
        let (service_id, volumes) = ("db".into(), vec!["f".repeat(64)]);
        sides.dockerd("b").containers.push(Container {
            service_id,
            volumes,
            started: true,
            ..Container::default()
        });
        let imported = json!({"Spec": sides.plan().groups[0].services[0].spec});
        sides.cluster.services.extend(is_in_drover.then_some(imported));

        assert_eq!(sides.risks(), expected, "{is_recorded} {tasks} {is_in_drover}");
    }
}

#[test]
fn mount_options_that_docker_applies_decide() {
    for (in_spec, devices, tasks, expected) in [
        (Some(":/new"), [":/new", ":/old"], "1:b:running", Some(Risk::MountOptions)),
        (Some(":/new"), [":/old", ":/new"], "1:b:running", None),
        (Some(":/new"), [":/old", ":/new"], "", Some(Risk::MountOptions)),
        (None, [":/old", ":/old"], "1:b:running", None),
        (None, [":/new", ":/old"], "1:b:running", Some(Risk::HostPath)),
        (None, ["/dev/sdb", "/dev/sdb"], "1:b:running", Some(Risk::HostPath)),
    ] {
        let mut sides = Sides::new();
        sides.service(
            "db",
            in_spec.map_or(mounting("v"), |it| mounting_device("v", json!({"type": "nfs", "device": it}))),
        );
        sides.tasks("db", tasks);
        sides.devices(devices);

        assert_eq!(sides.risks(), expected.as_slice(), "{in_spec:?} {devices:?} {tasks}");
        assert!(!sides.plan().to_text().contains(":/old"));
    }
}

#[test]
fn anonymous_volume_of_an_exited_task_is_a_risk_if_the_switch_deletes_it() {
    let anonymous = "f".repeat(64);
    for (mode, owner, volume, is_advisory) in [
        ("Replicated", "db", &*anonymous, true),
        ("Global", "db", &anonymous, true),
        ("ReplicatedJob", "db", &anonymous, false),
        ("Replicated", "other", &anonymous, false),
        ("Replicated", "db", "named", false),
    ] {
        let mut sides = Sides::new();
        sides.service("db", json!({"Mode": {mode: {}}}));
        sides.tasks("db", "1:b:failed 1:b:ready");
        let task =
            Container { service_id: owner.into(), volumes: vec![volume.into()], ..Container::default() };
        sides.dockerd("b").exited_tasks.push(task);

        assert_eq!(sides.risks().contains(&Risk::AnonymousVolume), is_advisory, "{mode} {owner} {volume}");
    }
}

#[test]
fn other_image_of_drover_is_a_risk_unless_the_service_is_pinned() {
    for (in_drover, architecture, image, expected) in [
        ("copy", "", "app:1@copy", "pinned to Docker's image original Groups: 1 ready"),
        ("newer", "", "app:1@copy", "(newer on b), which a deployment"),
        ("copy", "aarch64", "app:1", "services web Groups: 1 ready"),
        ("newer", "aarch64", "app:1", "--accept-risk ambiguous-image"),
    ] {
        let mut sides = Sides::new();
        sides.service("web", json!({}))["Spec"]["TaskTemplate"]["ContainerSpec"]["Image"] = "app:1".into();
        sides.cluster.nodes[1]["Description"]["Platform"] = json!({"Architecture": architecture});
        sides.dockerd("a").tags.insert("app:1".into(), "original".into());
        sides.dockerd("a").copied_images.insert("original".into(), "copy".into());
        sides.dockerd("b").drover_tags.insert("app:1".into(), in_drover.into());

        assert_eq!(sides.plan().groups[0].services[0].spec["TaskTemplate"]["ContainerSpec"]["Image"], image);
        sides.assert_prints(&[expected]);
    }
}

#[test]
fn directory_with_the_socket_and_volumes_of_docker_gets_warnings() {
    let mut sides = Sides::new();
    sides.service("backup", binding("/var"));
    sides.service("db", mounting("v"));
    sides.tasks("db", "1:a:running");
    sides.volumes("v@a");

    sides.assert_prints(&["/var contains the socket of dockerd", "for db.1 warning service backup"]);
}

#[test]
fn copy_that_swarm_has_used_after_a_switch_is_refused() {
    let mut sides = Sides::new();
    sides.service("db", mounting("v"));
    sides.tasks("db", "1:a:running");
    sides.volumes("v@a v@b");
    sides.dockerd("b").volumes[0].location = Location::Drover;

    sides.assert_prints(&["moved to Drover on b, but Swarm has used a copy on a", "1 refused"]);
}

#[test]
fn mount_options_are_compared_after_their_expansion() {
    for (device, expected) in [(":/data/2", None), (":/data/1", Some(Risk::MountOptions))] {
        let mut sides = Sides::new();
        sides.service("db", mounting_device("v", json!({"type": "nfs", "device": ":/data/{{.Task.Slot}}"})));
        sides.tasks("db", "1:a:running 2:b:running");
        sides.devices([":/data/1", device]);

        assert_eq!(sides.risks(), expected.as_slice(), "{device}");
    }
}
