//! Tests of task containers.

use std::collections::BTreeMap;
use std::time::Duration;

use container::InMemoryFile;
use container_config::mounts::{Mount, MountSource, VolumeCreateOptions};
use container_config::spec::HostSettings;
use engine::{ContainerId, DiskUsageQuery, ErrorKind, StopOptions, TaskContainer};
use engine_json::container::{Config, HostConfig};
use network::Attachment;

use crate::host::TestHost;

async fn task(host: &TestHost, number: u32, script: &str) -> TaskContainer {
    let id = ContainerId::new(format!("{number:064x}"));
    let parts = host.dependencies();
    let attachment = Attachment { egress: true, ..Attachment::default() };
    let attached = parts.network.attach(&id, &attachment).await.unwrap();
    let to_strings = |words: &[&str]| words.iter().map(|word| (*word).to_owned()).collect::<Vec<_>>();
    let volume = MountSource::Volume {
        name: "shared".into(),
        is_anonymous: false,
        subpath: String::new(),
        is_populated: true,
        create_options: VolumeCreateOptions::default(),
    };
    TaskContainer {
        name: format!("web.{number}.task"),
        image: parts.images.inspect("busybox").unwrap(),
        config: Config {
            cmd: Some(to_strings(&["sh", "-c", script])),
            image: "busybox".into(),
            labels: [("com.docker.swarm.task".to_owned(), String::new())].into(),
            ..Config::default()
        },
        files: vec![InMemoryFile {
            target: "/run/secrets/../secrets/key".into(),
            content: b"hunter2\n".to_vec(),
            uid: 33,
            gid: 0,
            mode: 0o400,
        }],
        settings: HostSettings::default(),
        mounts: vec![Mount {
            target: "/store".into(),
            source: volume,
            read_only: false,
            mode: String::new(),
        }],
        anonymous: engine::AnonymousPolicy::default(),
        volume_ids: BTreeMap::new(),
        host_config: HostConfig::default(),
        addresses: attached.bridge_address.into_iter().collect(),
        attached: Some(attached),
        networks: BTreeMap::new(),
        id,
    }
}

pub fn task_containers_are_managed_by_their_service(host: &TestHost) {
    let engine = host.engine();
    let (id, files) = host.block_on(async {
        let task = task(host, 1, "cat /store/seed; stat -c %u%a /run/secrets/key; grep web /etc/hosts || hostname; exec sleep 1000").await;
        let (id, files) = (task.id.clone(), task.files.clone());
        engine.create_task(task).await.unwrap();
        engine.start_task(&id).await.unwrap();
        (id, files)
    });

    host.wait_until("it says what it sees", || host.logs(&id).contains("seed\n33400\n"));
    let inspect = host.inspect("web.1.task");
    assert_eq!((inspect.state.status.as_str(), inspect.id.as_str()), ("running", id.as_str()));
    drop(engine);
    host.restart_daemon();
    let engine = host.engine();
    let restart_error = host.block_on(engine.restart(&id, StopOptions::default())).unwrap_err();
    assert_eq!(restart_error.kind(), ErrorKind::Conflict);
    assert_eq!(host.inspect(&id).state.pid, inspect.state.pid);
    host.block_on(engine.stop_task_for_restart(&id, StopOptions { signal: None, timeout: Some(0) })).unwrap();
    host.block_on(engine.start_task_again(&id, files)).unwrap();
    host.wait_until("it has its volume and secret again", || {
        host.logs(&id).matches("seed\n33400\n").count() == 2
    });
    host.stop(&id);
    assert_eq!(host.block_on(engine.wait_task(&id)).unwrap().code, 137);
    assert_eq!(host.block_on(engine.start(&id)).unwrap_err().kind(), ErrorKind::Conflict);
    assert_eq!(host.block_on(engine.prune(Default::default())).unwrap().containers_deleted.len(), 0);
    host.block_on(engine.remove_task(&id)).unwrap();
    host.block_on(engine.remove_task(&id)).unwrap();
    assert!(host.block_on(engine.list(DiskUsageQuery::Skip)).is_empty());
    // The network is removed by the service.
    host.block_on(host.dependencies().network.detach(&id)).unwrap();
}

pub fn tasks_may_share_the_hosts_network(host: &TestHost) {
    let engine = host.engine();
    let host_namespace = std::fs::read_link("/proc/self/ns/net").unwrap().display().to_string();
    let hostname = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap();

    let id = host.block_on(async {
        let mut task = task(host, 2, "readlink /proc/self/ns/net; hostname").await;
        host.dependencies().network.detach(&task.id).await.unwrap();
        task.attached = None;
        task.addresses.clear();
        task.host_config.network_mode = "host".to_owned();
        let id = task.id.clone();
        engine.create_task(task).await.unwrap();
        engine.start_task(&id).await.unwrap();
        id
    });

    assert_eq!(host.block_on(engine.wait_task(&id)).unwrap().code, 0);
    assert_eq!(host.logs(&id), format!("{host_namespace}\n{hostname}"));
    host.block_on(engine.remove_task(&id)).unwrap();
}

/// Returns a task in the network of the host.
async fn task_without_network(host: &TestHost, number: u32, script: &str) -> TaskContainer {
    let mut task = task(host, number, script).await;
    host.dependencies().network.detach(&task.id).await.unwrap();
    (task.attached, task.addresses) = (None, Vec::new());
    task
}

pub fn task_without_its_bound_copy_creates_nothing(host: &TestHost) {
    let engine = host.engine();
    let mut task = host.block_on(task_without_network(host, 3, "true"));
    task.volume_ids.insert("shared".to_owned(), volume::VolumeId::from_bits(1));

    let error = host.block_on(engine.create_task(task)).unwrap_err();

    assert!(
        error.message().starts_with("the replica's data is missing here, and nothing was started"),
        "{error}"
    );
    assert!(host.block_on(engine.volume_service().list(DiskUsageQuery::Skip)).unwrap().is_empty());
    assert!(host.block_on(engine.list(DiskUsageQuery::Skip)).is_empty());
}

pub fn missing_program_leaves_no_volume_unless_it_is_in_one(host: &TestHost) {
    let create = |number: u32, program: &str| {
        let mut task = host.block_on(task_without_network(host, number, ""));
        task.config.cmd = Some(vec![program.to_owned()]);
        let is_created = host.block_on(host.engine().create_task(task)).is_ok();
        (is_created, host.block_on(host.engine().volume_service().list(DiskUsageQuery::Skip)).unwrap().len())
    };

    assert_eq!(create(1, "/missing"), (false, 0));
    assert_eq!(create(2, "/store/installed-by-a-dependency"), (true, 1));
}

pub fn only_live_tasks_keep_the_options_of_a_volume(host: &TestHost) {
    let create = |number: u32, size: &str| {
        let mut task = host.block_on(task_without_network(host, number, "grep /store /proc/mounts"));
        let MountSource::Volume { create_options, .. } = &mut task.mounts[0].source else { unreachable!() };
        let options = [("type", "tmpfs"), ("device", "tmpfs"), ("o", size)];
        create_options.options = options.map(|(key, value)| (key.to_owned(), value.to_owned())).into();
        let id = task.id.clone();
        host.block_on(host.engine().create_task(task)).map(|()| id)
    };
    let run = |id: &ContainerId| {
        host.block_on(host.engine().start_task(id)).unwrap();
        host.block_on(host.engine().wait_task(id)).unwrap();
        host.logs(id)
    };

    let never_started = create(4, "size=1m").unwrap();
    host.restart_daemon();
    assert_eq!(create(5, "size=2m").unwrap_err().kind(), ErrorKind::Conflict);
    host.block_on(host.engine().release_task_volumes(&never_started));
    let updated = create(6, "size=2m").unwrap();
    assert!(run(&updated).contains("size=2048k"));
    let rolled_back = create(7, "size=1m").unwrap();
    assert!(run(&rolled_back).contains("size=1024k"));

    for id in [never_started, updated, rolled_back] {
        host.block_on(host.engine().remove_task(&id)).unwrap();
    }
}

pub fn removal_of_a_stopping_task_does_not_extend_its_grace_period(host: &TestHost) {
    let engine = host.engine();

    host.block_on(async {
        let mut task = task_without_network(host, 8, "exec sleep 999").await;
        task.config.stop_timeout = Some(3600);
        let id = task.id.clone();
        engine.create_task(task).await.unwrap();
        engine.start_task(&id).await.unwrap();
        // The stop is abandoned, as when the node leaves its cluster.
        let stop = engine.stop_task(&id, Duration::from_secs(2));
        assert!(tokio::time::timeout(Duration::ZERO, stop).await.is_err());

        let removal = tokio::time::timeout(Duration::from_secs(60), engine.remove_task(&id)).await;

        removal.expect("the container is killed at the first deadline").unwrap();
    });
}

pub fn task_of_an_earlier_daemon_is_known_to_have_run(host: &TestHost) {
    let task = host.block_on(task_without_network(host, 9, "exec sleep 999"));
    let id = task.id.clone();
    host.block_on(host.engine().create_task(task)).unwrap();
    host.block_on(host.engine().start_task(&id)).unwrap();
    host.restart_daemon();

    host.block_on(host.engine().stop_task(&id, Duration::ZERO)).unwrap();

    assert_eq!(host.engine().started_task_mounts(&["shared".to_owned()]).len(), 1);
    host.block_on(host.engine().remove_task(&id)).unwrap();
}
