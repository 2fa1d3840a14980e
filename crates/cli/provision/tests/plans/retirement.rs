//! The rules that `node retire` removes, and hosts that join again.

use provision::{Firewall, Membership, ObsoleteRules, Role};

use crate::fixture::Fixture;

/// Returns three managers and the worker h4.
fn cluster(firewall: &Firewall) -> Fixture {
    let mut fixture = Fixture::new(4);
    fixture.hosts.iter_mut().for_each(|host| host.facts.firewall = Some(firewall.clone()));
    fixture.complete();
    fixture
}

/// Returns the arguments that remove rules from a host when h4 is retired. Those of ufw are joined.
fn removals(fixture: &Fixture, host: usize) -> Vec<String> {
    let cluster = fixture.cluster.as_ref().expect("the fixture is complete");
    let rules = ObsoleteRules::of(&fixture.hosts[host], &fixture.hosts, cluster, &cluster.nodes[3]);
    rules.map(|rules| rule_texts(rules.commands())).unwrap_or_default()
}

fn rule_texts(commands: Vec<Vec<String>>) -> Vec<String> {
    let texts = |words: Vec<String>| match words[0].as_str() {
        "ufw" => vec![words.join(" ")],
        _ => {
            words.into_iter().filter(|word| word.contains("-rich-rule=") || word.contains("-port=")).collect()
        }
    };
    commands.into_iter().flat_map(texts).collect()
}

#[test]
fn retirement_removes_the_rules_of_its_host_and_those_for_its_addresses() {
    for firewall in [Firewall::Ufw, Firewall::Firewalld { zones: ["public".to_owned()].into() }] {
        let mut fixture = cluster(&firewall);
        fixture.hosts[3].facts.system.addresses.push(("2001:db8::4".parse().unwrap(), 64));

        for (index, (name, rules)) in fixture.rules.iter().enumerate() {
            let removed = removals(&fixture, index);

            assert!(!removed.concat().contains("2001:db8"), "{removed:?}");
            for added in rule_texts(rules.commands()) {
                let inverse = added.replace("ufw allow", "ufw delete allow").replace("--add-", "--remove-");
                let is_obsolete = name == "h4" || added.contains("192.0.2.4") || added.contains("10.0.0.4");
                assert_eq!(removed.contains(&inverse), is_obsolete, "{name}: {added}");
            }
        }
    }
}

#[test]
fn host_that_has_left_is_recognized_and_a_reused_address_stays_open() {
    let mut fixture = cluster(&Firewall::Ufw);
    let before = removals(&fixture, 3);

    fixture.hosts[3].facts.membership = Membership::None;
    assert_eq!(removals(&fixture, 3), before);

    fixture.hosts[3].facts.membership = Membership::Node { id: "new".into() };
    assert_eq!(removals(&fixture, 3), [""; 0], "a host of another cluster is not changed");

    let nodes = &mut fixture.cluster.as_mut().unwrap().nodes;
    nodes.push(provision::Node { id: "new".into(), ..nodes[3].clone() });
    assert_eq!((removals(&fixture, 0), removals(&fixture, 3)), (Vec::new(), Vec::new()));
}

#[test]
fn host_that_has_left_joins_again_at_its_former_address() {
    for (index, address, expected) in [
        (3, "192.0.2.4", "h4: join as a worker at 192.0.2.4"),
        (3, "192.0.2.9", "`drover node retire h4`"),
        (2, "10.0.0.3", "`drover node demote h3`"),
    ] {
        let mut fixture = Fixture::new(4);
        fixture.complete();
        let node = &mut fixture.cluster.as_mut().unwrap().nodes[index];
        (node.is_ready, node.address) = (false, address.parse().ok());
        fixture.hosts = vec![fixture.hosts[index].clone()];
        fixture.hosts[0].facts.membership = Membership::None;
        fixture.added_role = Some(Role::Worker);

        let result = fixture.run(usize::MAX);

        let text = result.map_or_else(|refusals| refusals[0].to_string(), |()| fixture.log.concat());
        assert!(text.contains(expected), "{text}");
    }
}

#[test]
fn host_that_joins_again_gets_no_rule_for_its_own_address() {
    let mut fixture = cluster(&Firewall::Ufw);
    fixture.cluster.as_mut().unwrap().nodes[3].is_ready = false;
    fixture.hosts[3].facts.membership = Membership::None;
    fixture.added_role = Some(Role::Worker);

    fixture.complete();

    let (name, rules) = fixture.rules.last().unwrap();
    assert!(name == "h4" && !rules.peers.contains(&[10, 0, 0, 4].into()), "{name}: {rules:?}");
}
