//! Many cycles of allocation and release: nothing is allocated twice, and nothing is lost.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;

use model::{
    Meta, Network, NetworkId, NetworkSpec, SpecVersion, Subnet, Task, TaskId, TaskState, TaskStatus,
    Timestamp,
};
use testkit::TestCluster;
use testkit::notation::{NOW, id_bits, service};

/// A pseudorandom generator with a fixed seed.
struct Dice(u64);

impl Dice {
    fn below(&mut self, bound: usize) -> usize {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) as usize % bound
    }
}

fn new_task(number: u64) -> Task {
    Task {
        id: TaskId::from_bits(u128::from(number)),
        meta: Meta::default(),
        service: service("web").id,
        spec_version: SpecVersion(1),
        slot: 1,
        desired_state: TaskState::Running,
        node: None,
        addresses: Box::default(),
        generic: Box::default(),
        status: TaskStatus::new(TaskState::New, NOW, ""),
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

fn used_addresses(cluster: &TestCluster) -> Vec<Ipv4Addr> {
    cluster.view.tasks().flat_map(|task| &task.addresses).map(|assigned| assigned.address).collect()
}

/// Removes tasks and creates others, and returns the addresses of the new ones.
fn replace(cluster: &mut TestCluster, removed: &[TaskId], added: std::ops::Range<u64>) -> Vec<Ipv4Addr> {
    cluster.edit(|draft| {
        removed.iter().for_each(|task| draft.delete(*task));
        added.clone().map(new_task).for_each(|task| draft.put(task));
    });
    let plan = cluster.plan(allocator::plan);
    cluster.apply(&plan);
    let task = |number: u64| cluster.view.task(TaskId::from_bits(u128::from(number))).unwrap();
    added.flat_map(|number| task(number).addresses.iter()).map(|assigned| assigned.address).collect()
}

#[test]
fn hundred_thousand_allocations_leak_no_address() {
    const LIVE: u64 = 200;
    const AT_A_TIME: u64 = 50;
    let mut cluster = TestCluster::parse("net x subnet=10.0.0.0/24 vni=4096 | web on=x dnsrr allocated :");
    let mut random = Dice(1);
    let mut next = 1;
    let mut live: Vec<TaskId> = Vec::new();

    for round in 0..100_000 / AT_A_TIME {
        let removed: Vec<TaskId> = match live.len() as u64 + AT_A_TIME > LIVE {
            true => (0..AT_A_TIME).map(|_| live.swap_remove(random.below(live.len()))).collect(),
            false => Vec::new(),
        };
        let added = next..next + AT_A_TIME;
        next = added.end;
        live.extend(added.clone().map(|number| TaskId::from_bits(u128::from(number))));

        let addresses = replace(&mut cluster, &removed, added);

        assert_eq!(addresses.len() as u64, AT_A_TIME, "round {round}");
        let all = used_addresses(&cluster);
        assert_eq!(
            all.iter().collect::<BTreeSet<_>>().len(),
            all.len(),
            "round {round}: an address is held twice"
        );
    }

    // All 253 addresses of the subnet can still be allocated.
    let addresses = replace(&mut cluster, &live, next..next + 254);
    assert_eq!(addresses.iter().collect::<BTreeSet<_>>().len(), 253);
    let waiting = cluster.view.tasks().find(|task| task.addresses.is_empty()).unwrap();
    assert_eq!(
        waiting.status.err,
        "network x has no free address: the 253 addresses of 10.0.0.0/24 are used up"
    );
}

#[test]
fn address_is_reused_only_after_all_other_addresses() {
    let mut cluster = TestCluster::parse("net x subnet=10.0.0.0/24 vni=4096 | web on=x dnsrr allocated :");
    let mut last: Vec<TaskId> = Vec::new();
    let mut allocated = Vec::new();

    for number in 1..=506 {
        allocated.extend(replace(&mut cluster, &last, number..number + 1));
        last = vec![TaskId::from_bits(u128::from(number))];
    }

    let all_addresses: Vec<Ipv4Addr> = (2..=254).map(|host| Ipv4Addr::new(10, 0, 0, host)).collect();
    assert_eq!(allocated, [all_addresses.clone(), all_addresses].concat());
}

#[test]
fn subnets_and_vnis_do_not_leak_under_churn() {
    let mut cluster = TestCluster::parse("cluster pool=10.0.0.0/20");
    let mut random = Dice(7);
    let mut live: Vec<NetworkId> = Vec::new();

    for number in 1..=10_000u128 {
        let id = NetworkId::from_bits(id_bits("net") + number);
        let removed = (live.len() >= 12).then(|| live.swap_remove(random.below(live.len())));
        live.push(id);
        cluster.edit(|draft| {
            removed.into_iter().for_each(|removed_network| draft.delete(removed_network));
            draft.put(network(id, number));
        });

        let plan = cluster.plan(allocator::plan);
        cluster.apply(&plan);

        let subnets: BTreeSet<Option<Subnet>> =
            cluster.view.networks().map(|network| network.subnet).collect();
        let vnis: BTreeSet<Option<u32>> = cluster.view.networks().map(|network| network.vni).collect();
        assert_eq!((subnets.len(), vnis.len()), (live.len(), live.len()), "network {number}");
        assert!(!subnets.contains(&None) && !vnis.contains(&None), "network {number}");
    }
}

fn network(id: NetworkId, number: u128) -> Network {
    let spec = NetworkSpec { name: format!("n{number}"), driver: "overlay".into(), ..NetworkSpec::default() };
    let meta = Meta { created_at: Timestamp(1), ..Meta::default() };
    Network { id, meta, spec, subnet: None, vni: None, last_address: None, attachments: Vec::new() }
}
