//! The notation for tasks.

use super::*;

pub(super) fn task(text: &str, service: &Service, id: TaskId) -> Task {
    let mut words = text.split_whitespace();
    let slot_and_node = words.next().expect("a task has a slot");
    let (slot, node) = match slot_and_node.split_once('→') {
        Some((slot, node)) => (slot, Some(NodeId::from_bits(id_bits(node)))),
        None => (slot_and_node, None),
    };
    let state = words.next().expect("a task has a state");
    let meta = Meta { created_at: time_before_now("3600s"), ..old_meta() };
    let mut task = Task {
        id,
        meta,
        service: service.id,
        spec_version: service.spec_version,
        slot: number(slot),
        desired_state: TaskState::Running,
        node,
        addresses: Box::default(),
        generic: Box::default(),
        status: TaskStatus::new(state_of(state), time_before_now("1000s"), ""),
        volumes: Box::default(),
        running_since: None,
        run: None,
        expected_ports: None,
        restarts: Restarts::default(),
        node_failures: Box::default(),
        is_job: service.spec.mode.is_job(),
        stop_request: None,
        inheritance: None,
    };
    let (mut addresses, mut generic) = (Vec::new(), Vec::new());
    for word in words {
        match split_pair(word) {
            ("made", age) => task.meta.created_at = time_before_now(age),
            ("restarts", count) => {
                task.restarts = Restarts { total: number(count), consecutive: number(count) }
            }
            ("cause", name) => task.status.cause = Some(value::end_cause(name)),
            ("err", text) => task.status.err = text.replace('_', " ").into(),
            ("exclusive", target) => mount_report(&mut task).exclusive.push(target.to_owned()),
            ("nested", target) => mount_report(&mut task).nested_databases.push(target.to_owned()),
            ("anonymous", target) => mount_report(&mut task).anonymous.push(target.to_owned()),
            ("written", target) => mount_report(&mut task).written.push(target.to_owned()),
            ("local_databases", target) => mount_report(&mut task).local_databases.push(target.to_owned()),
            ("empty", target) => mount_report(&mut task).empty.push(target.to_owned()),
            ("populated", target) => mount_report(&mut task).populated.push(target.to_owned()),
            ("filled", path) => mount_report(&mut task).filled_directories.push(path.to_owned()),
            ("wrote", path) => {
                let directory =
                    model::TaskVolume { name: path.to_owned(), id: Some(model::VolumeId::from_bits(1)) };
                mount_report(&mut task).written_directories.push(directory);
            }
            ("gpu", name) => generic.push(gpu(name)),
            ("ip", address) => {
                let (network, address) = address.split_once(':').expect("ip=NETWORK:ADDRESS");
                let network = NetworkId::from_bits(id_bits(network));
                let address: Ipv4Addr = address.parse().expect(address);
                addresses.push(TaskAddress { network, address });
            }
            (word, _) if word.starts_with("to-") => task.desired_state = state_of(&word[3..]),
            (word, _) if word.starts_with('v') => task.spec_version = SpecVersion(number(&word[1..])),
            (word, _) => task.status.at = time_before_now(word),
        }
    }
    Task { addresses: addresses.into(), generic: generic.into(), ..task }
}

fn mount_report(task: &mut Task) -> &mut MountReport {
    Arc::make_mut(task.status.mounts.get_or_insert_default())
}
