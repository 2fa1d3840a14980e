use testkit::notation::{self, NOW};

use super::*;

/// A name at a provider that applies every change. Node `a` has the address 192.0.2.1, `b` 192.0.2.2, and so on.
pub(crate) struct Scenario {
    pub stored: BTreeMap<IpAddr, AddressRecord>,
    present: Addresses,
}

pub(crate) fn at(seconds: u64) -> Timestamp {
    NOW.plus(Duration::from_secs(seconds))
}

/// Parses nodes as `testkit` does, without the word `node`. `public=` stands for the label.
pub(crate) fn view(nodes: &str) -> View {
    let node = |text: &str| {
        let (name, words) = text.split_at(1);
        let number = name.as_bytes()[0] - b'a' + 1;
        format!(
            "node {name} address=192.0.2.{number} {}",
            words.replace("public=", "label.drover.public_addresses=")
        )
    };
    notation::parse(&Vec::from_iter(nodes.split(" | ").map(node)).join(" | "))
}

fn ip(text: &str) -> IpAddr {
    text.parse().or_else(|_| format!("192.0.2.{text}").parse()).unwrap()
}

impl Scenario {
    pub fn new(present: &str, ttl_seconds: u32) -> Self {
        let present = present.split_whitespace().map(|text| (ip(text), ttl_seconds)).collect();
        Self { stored: BTreeMap::new(), present }
    }

    /// Plans once, stores the result, and changes no record.
    pub fn plan(&mut self, nodes: &str, seconds: u64) -> Plan {
        let (targets, stored, present) = (&Targets::of(&view(nodes)), &self.stored, &self.present);
        let plan =
            plan(&Input { targets, stored, present, propagation_delay: Duration::ZERO, now: at(seconds) });
        self.stored = plan.records.clone();
        plan
    }

    /// Applies plans until one has no changes, and returns these as `+ADDRESS` and `-ADDRESS`.
    pub fn settle(&mut self, nodes: &str, seconds: u64) -> String {
        let mut words = Vec::new();
        while let changes @ [_, ..] = &self.plan(nodes, seconds).changes[..] {
            for (action, Address { ip, ttl_seconds }) in changes {
                match action {
                    Action::Add => self.present.insert(*ip, *ttl_seconds),
                    Action::Remove => self.present.remove(ip),
                };
                let sign = if *action == Action::Add { '+' } else { '-' };
                words.push(format!("{sign}{ip}").replace("192.0.2.", ""));
            }
            assert!(words.len() < 10, "{words:?}");
        }
        words.join(" ")
    }
}

#[test]
fn records_follow_the_ready_and_undrained_nodes() {
    for (nodes, present, expected) in [
        ("a | b", "", "+1 +2"),
        ("a | b pause | c restarting", "1 2 3", ""),
        ("a | b down | c drain | d unknown", "1 2 3 4", "-2 -3 -4"),
        ("a | b address=10.0.0.2 | c public=none", "", "+1"),
        ("a address=10.0.0.1 public=10.1.0.1,[2001:db8::1]", "", "+10.1.0.1 +2001:db8::1"),
        ("a | b | c down address=192.0.2.1", "1 2", ""),
    ] {
        assert_eq!(Scenario::new(present, 60).settle(nodes, 0), expected, "{nodes}");
    }
}

#[test]
fn last_record_of_a_type_stays_until_another_exists() {
    for (nodes, present, expected) in [
        ("a drain", "1", ""),
        ("a down | b down", "1 2", ""),
        ("a down", "1 9", ""),
        ("a down | b", "1", "+2 -1"),
        ("a down public=192.0.2.1,2001:db8::1 | b", "1 2 2001:db8::1", "-1"),
    ] {
        assert_eq!(Scenario::new(present, 60).settle(nodes, 0), expected, "{nodes}");
    }
}

#[test]
fn foreign_record_is_listed_and_never_changed() {
    let mut name = Scenario::new("9", 3600);

    assert_eq!(name.settle("a", 0), "+1");
    assert_eq!(name.plan("a", 0).foreign, [ip("9")].into());
}

#[test]
fn former_address_of_a_node_is_removed_and_then_forgotten() {
    for (nodes, expected) in [("a", "-2"), ("a | b public=192.0.2.7", "-2")] {
        let mut name = Scenario::new("1 2", 60);
        name.settle("a | b", 0);

        assert_eq!(name.settle(nodes, 1), expected);

        name.present.insert(ip("2"), 60);
        assert_eq!(name.settle(nodes, 2), "", "it may be another host's by now");
    }
}

#[test]
fn flapping_node_returns_ever_more_slowly_until_it_is_stable() {
    let (mut name, mut now) = (Scenario::new("1 2", 60), 0);
    name.settle("a | b", now);

    for (served_for, state, hold_down) in [
        (1, "drain", 5),
        (1, "down", 30),
        (1, "down", 120),
        (1, "down", 480),
        (1, "down", 900),
        (1, "down", 900),
        (3600, "down", 30),
    ] {
        now += served_for;
        assert_eq!(name.settle(&format!("a | b {state}"), now), "-2");
        assert_eq!(name.plan("a | b", now).wake_at, Some(at(now + hold_down)));
        now += hold_down;
        assert_eq!([name.settle("a | b", now - 1), name.settle("a | b", now)], ["", "+2"]);
    }
}

#[test]
fn hold_down_ends_when_no_other_node_serves() {
    let mut name = Scenario::new("1 2", 60);

    let steps = ["a | b", "a | b down", "a | b", "a down | b"].map(|nodes| name.settle(nodes, 0));

    assert_eq!(steps, ["", "-2", "", "+2 -1"]);
}

#[test]
fn long_ttl_is_lowered_and_a_short_one_is_kept() {
    for (ttl, expected) in [(3600, 60), (10, 10)] {
        let mut name = Scenario::new("1", ttl);

        name.settle("a | b", 0);
        name.settle("a | b", 5);

        assert_eq!(name.present, [(ip("1"), expected), (ip("2"), expected)].into());
    }
}

#[test]
fn what_no_change_repairs_is_an_error() {
    let many = Vec::from_iter((0..=ADDRESSES_MAX).map(|number| format!("198.51.100.{number}"))).join(",");
    for (nodes, expected) in [
        ("a public=none".to_owned(), PlanError::NoAddress),
        ("a".to_owned(), PlanError::LastRecord(ip("2001:db8::1"))),
        (format!("a public={many}"), PlanError::TooManyAddresses),
    ] {
        let mut name = Scenario::new("", 60);
        name.settle("a public=192.0.2.1,2001:db8::1", 0);

        let plan = name.plan(&nodes, 1);

        assert_eq!((plan.error, plan.changes), (Some(expected), Vec::new()));
    }
}
