//! Random sequences of changes.

use proptest::prelude::*;

use super::*;

/// A random change of a cluster.
#[derive(Debug, Clone)]
enum RandomChange {
    Node {
        at: usize,
        state: u8,
        number: u32,
        is_there: bool,
    },
    Network {
        at: usize,
        is_ingress: bool,
        has_numbers: bool,
        /// A bit for each node that has a container attached to it.
        attachments: u8,
        is_there: bool,
    },
    Service {
        at: u128,
        port: u16,
        /// For each of the three networks, a bit for a virtual IP, for a reference by id and for one by name.
        networks: [u8; 3],
        is_dnsrr: bool,
        is_there: bool,
    },
    Task {
        at: u128,
        service: u128,
        version: u32,
        node: usize,
        state: usize,
        desired: usize,
        networks: u8,
        is_there: bool,
    },
    Secret {
        version: u32,
        is_labelled: bool,
        is_there: bool,
    },
}

fn any_change() -> impl Strategy<Value = RandomChange> {
    let is_there = prop::bool::weighted(0.8);
    prop_oneof![
        1 => (0..3usize, 0..4u8, 0..3u32, is_there)
            .prop_map(|(at, state, number, is_there)| RandomChange::Node { at, state, number, is_there }),
        1 => (0..3usize, any::<bool>(), any::<bool>(), 0..8u8, is_there).prop_map(
            |(at, is_ingress, has_numbers, attachments, is_there)| {
                RandomChange::Network { at, is_ingress, has_numbers, attachments, is_there }
            }
        ),
        2 => (0..3u128, 80..83u16, [0..8u8, 0..8u8, 0..8u8], any::<bool>(), is_there).prop_map(
            |(at, port, networks, is_dnsrr, is_there)| RandomChange::Service { at, port, networks, is_dnsrr, is_there }
        ),
        1 => (1..3u32, any::<bool>(), is_there)
            .prop_map(|(version, is_labelled, is_there)| RandomChange::Secret { version, is_labelled, is_there }),
        4 => ((0..8u128, 0..3u128, 1..3u32, 0..4usize), (0..14usize, 0..14usize, 0..8u8, is_there)).prop_map(
            |((at, service, version, node), (state, desired, networks, is_there))| RandomChange::Task {
                at, service, version, node, state, desired, networks, is_there
            }
        ),
    ]
}

fn apply_change(view: &mut View, random_change: &RandomChange) {
    let (key, object): (store::Key, Object) = match random_change {
        RandomChange::Node { at, state, number, .. } => {
            let mut node = notation::node(NODES[*at]);
            node.status.state =
                [NodeState::Ready, NodeState::Down, NodeState::Unknown, NodeState::Disconnected]
                    [usize::from(*state)];
            node.number = (*number > 0).then_some(*number);
            node.status.address = Some(IpAddr::V4(Ipv4Addr::new(192, 0, 2, *number as u8)));
            node.spec.availability = Availability::Active;
            node.description.take_if(|_| *number == 2);
            (store::Key::Node(node.id), node.into())
        }
        RandomChange::Network { at, is_ingress, has_numbers, attachments: attached_nodes, .. } => {
            let id = network_id(NETWORKS[*at]);
            let is_ingress = *is_ingress && view.ingress_network().is_none_or(|ingress| ingress.id == id);
            let spec = model::NetworkSpec {
                name: NETWORKS[*at].into(),
                ingress: is_ingress,
                ..model::NetworkSpec::default()
            };
            let subnet = has_numbers.then(|| "10.0.0.0/24".parse().unwrap());
            let meta = model::Meta::default();
            let attached = NODES.iter().zip(0..).filter(|(_, bit)| attached_nodes & (1 << bit) != 0);
            let attachments = attached.map(|(name, bit)| attachment(bit, name)).collect();
            let vni = Some(4096);
            let network = model::Network { id, meta, spec, subnet, vni, last_address: None, attachments };
            (store::Key::Network(id), network.into())
        }
        RandomChange::Service { at, port, networks, is_dnsrr, .. } => {
            let mut description = format!("s{at} has={port}:80{}", if *is_dnsrr { " dnsrr" } else { "" });
            for (name, bits) in NETWORKS.iter().zip(networks) {
                for (bit, field) in [(1, format!(" vip={name}:10.0.0.{port}")), (2, format!(" on={name}"))] {
                    description.push_str(if bits & bit != 0 { &field } else { "" });
                }
                description.push_str(&if bits & 4 != 0 { format!(" on-name={name}") } else { String::new() });
            }
            let service = notation::service(&description);
            (store::Key::Service(service.id), service.into())
        }
        RandomChange::Task { .. } => {
            let task = task_of(random_change);
            for version in 1..3 {
                let mut service = notation::empty_service("spec");
                service.id = task.service;
                let mut spec = notation::spec_at(&service, model::SpecVersion(version));
                spec.task.container.secrets = vec![reference(&format!("v{version}"))];
                view.apply_unchecked(&Change::Put(spec.into()));
            }
            (store::Key::Task(task.id), task.into())
        }
        RandomChange::Secret { version, is_labelled, .. } => {
            let mut secret = secret(&format!("v{version}"));
            if *is_labelled {
                secret.spec.labels.insert("a".into(), "b".into());
            }
            (store::Key::Secret(secret.id), secret.into())
        }
    };
    let is_there = match random_change {
        RandomChange::Node { is_there, .. }
        | RandomChange::Network { is_there, .. }
        | RandomChange::Service { is_there, .. }
        | RandomChange::Task { is_there, .. }
        | RandomChange::Secret { is_there, .. } => *is_there,
    };
    if is_there {
        view.apply_unchecked(&Change::Put(object));
    } else if view.get(key).is_some() {
        view.apply_unchecked(&Change::Delete(key, model::Version(0)));
    }
}

fn attachment(number: u8, node: &str) -> Attachment {
    Attachment {
        id: AttachmentId::from_bits(number.into()),
        node: node_id(node),
        container: String::new(),
        address: Ipv4Addr::new(10, 0, 0, 100 + number),
        names: Vec::new(),
    }
}

fn task_of(random_change: &RandomChange) -> Task {
    let RandomChange::Task { at, service, version, node, state, desired, networks, .. } = random_change
    else {
        panic!("{random_change:?} is no task");
    };
    let address = |(index, name): (usize, &&str)| TaskAddress {
        network: network_id(name),
        address: Ipv4Addr::new(10, 0, index as u8, *at as u8),
    };
    let task_networks = NETWORKS.iter().enumerate().filter(|(index, _)| networks & (1 << index) != 0);
    Task {
        id: TaskId::from_bits(*at),
        meta: model::Meta::default(),
        service: model::ServiceId::from_bits(id_bits(&format!("s{service}"))),
        spec_version: model::SpecVersion(*version),
        slot: *at as u32,
        desired_state: TaskState::ALL[*desired],
        node: NODES.get(*node).map(|name| node_id(name)),
        addresses: task_networks.map(address).collect(),
        generic: Box::default(),
        status: model::TaskStatus::new(TaskState::ALL[*state], Timestamp(0), ""),
        volumes: Box::default(),
        running_since: None,
        run: None,
        expected_ports: None,
        restarts: model::Restarts::default(),
        node_failures: Box::default(),
        is_job: false,
        stop_request: None,
        inheritance: None,
    }
}

/// Resets the fields that the node itself reports.
fn without_reports(items: AssignmentItems) -> AssignmentItems {
    let reset_item = |(key, item)| match item {
        AssignmentItem::Task(task) => {
            let mut task = (*task).clone();
            task.meta = model::Meta::default();
            task.status.state = TaskState::New;
            (key, AssignmentItem::Task(task.into()))
        }
        other => (key, other),
    };
    items.into_iter().map(reset_item).collect()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(512))]

    #[test]
    fn delta_transforms_one_complete_set_into_the_next(
        random_changes in prop::collection::vec(any_change(), 0..24),
        rounds in prop::collection::vec((prop::collection::vec(any_change(), 0..6), 0..8usize), 1..4),
    ) {
        // With encryption, the item that a node has of itself differs from the one that others have.
        let mut view = testkit::encryption::cluster_in(model::EncryptionPhase::Enforced, "node a");
        random_changes.iter().for_each(|random_change| apply_change(&mut view, random_change));
        let mut publisher = publisher_at(AssignmentInput { view: &view, managers: &ManagerAddresses::new() });
        let mut agents = NODES.map(node_id).map(|node| (node, subscribe(&mut publisher, node)));

        for (more, manager) in rounds {
            more.iter().for_each(|random_change| apply_change(&mut view, random_change));
            let managers: ManagerAddresses = NODES.get(manager).map(|name| (node_id(name), "at".into())).into_iter().collect();
            let updates = publisher.advance(view.clone(), managers.clone());
            for (node, items) in &mut agents {
                if let Some(update) = updates.get(node) {
                    prop_assert_eq!(update.affects_networks, decode(update).affects_networks());
                    decode(update).apply(items);
                }
                let expected = complete(AssignmentInput { view: &view, managers: &managers }, *node);
                prop_assert_eq!(&subscribe(&mut publisher, *node), &expected, "cached items of {}", node);
                prop_assert_eq!(without_reports(items.clone()), without_reports(expected), "node {}", node);
            }
        }
    }

    #[test]
    fn equal_views_yield_no_delta(random_changes in prop::collection::vec(any_change(), 0..24)) {
        let mut view = View::default();
        random_changes.iter().for_each(|random_change| apply_change(&mut view, random_change));
        let managers = ManagerAddresses::new();
        let input = AssignmentInput { view: &view, managers: &managers };

        prop_assert_eq!(difference(input, input, node_id("a")), None::<Assignment>);
    }
}
