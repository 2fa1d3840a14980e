//! Commands that are interrupted and repeated.

use provision::{Api, Firewall, Role, is_private};
use rand::rngs::StdRng;
use rand::seq::SliceRandom;
use rand::{Rng, SeedableRng};

use crate::fixture::{Fixture, host};

fn random_fixture(random: &mut StdRng) -> Fixture {
    let mut fixture = Fixture::new(random.random_range(1..=5));
    fixture.api = if random.random() { Api::Open } else { Api::Closed };
    if fixture.hosts.len() > 1 && random.random() {
        fixture.is_blocked = |target| is_private(target.address);
    }
    for host in &mut fixture.hosts {
        host.facts.firewall = random.random_bool(0.4).then_some(Firewall::Ufw);
        host.facts.is_accessible = random.random_bool(0.2);
    }
    fixture
}

#[test]
fn repetition_after_any_step_gives_the_same_cluster() {
    for seed in 0..60 {
        let mut random = StdRng::seed_from_u64(seed);
        let mut start = random_fixture(&mut random);
        if random.random_bool(0.3) {
            start.complete();
            start.added_role = Some(if random.random() { Role::Manager } else { Role::Worker });
            start.hosts.extend([host(8), host(9)]);
        }
        let mut expected = start.clone();
        expected.complete();

        for steps in 0..=expected.log.len() {
            let mut fixture = start.clone();
            fixture.run(steps).unwrap();
            fixture.run(random.random_range(0..4)).unwrap();
            fixture.complete();

            assert_eq!(
                (&fixture.cluster, &fixture.hosts),
                (&expected.cluster, &expected.hosts),
                "seed {seed}, {steps}"
            );
        }
    }
}

#[test]
fn repetition_in_another_order_gives_one_cluster_with_the_same_number_of_managers() {
    for seed in 0..200 {
        let mut random = StdRng::seed_from_u64(seed);
        let mut fixture = random_fixture(&mut random);

        fixture.run(random.random_range(0..12)).unwrap();
        fixture.hosts.shuffle(&mut random);
        fixture.complete();

        let nodes = fixture.cluster.unwrap().nodes;
        let managers = nodes.iter().filter(|node| node.manager_address.is_some()).count();
        assert_eq!(
            (nodes.len(), managers),
            (fixture.hosts.len(), if nodes.len() < 3 { 1 } else { 3 }),
            "seed {seed}"
        );
    }
}
