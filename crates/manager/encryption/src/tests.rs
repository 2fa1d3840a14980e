use model::EncryptionPhase::{self, Enforced, Prepared, Probing, Sending};
use model::TunnelKey;
use store::{Change, View};
use testkit::encryption::{EPOCH, change_cluster, cluster_in, node, report, request};
use testkit::notation;

use crate::{State, is_probing, next_state, progress};

/// Stores the next state, and returns its phase.
fn step(view: &mut View) -> Option<EncryptionPhase> {
    let next = next_state(view);
    change_cluster(view, |cluster| cluster.encryption = next);
    view.advance_to(view.index() + 1);
    next.map(|encryption| encryption.tunnel.phase)
}

fn acknowledge(view: &mut View, name: &str) {
    let epoch = view.cluster().unwrap().tunnel().unwrap().epoch;
    report(view, name, |status| status.epoch = epoch);
}

#[test]
fn each_phase_waits_for_all_live_nodes() {
    let mut view = cluster_in(Prepared, "node a | node b | node c down");
    let steps =
        [("true", Probing), ("true", Sending), ("true", Enforced), ("false", Sending), ("false", Prepared)];

    for (setting, phase) in steps {
        request(&mut view, setting);
        assert_eq!(step(&mut view), Some(phase));
        acknowledge(&mut view, "a");
        assert_eq!(step(&mut view), Some(phase));
        assert_eq!(progress(&view).unwrap().pending, ["b"]);
        acknowledge(&mut view, "b");
    }

    assert_eq!(step(&mut view), None);
    assert_eq!(progress(&view).unwrap().state, State::Disabling, "the nodes still have tunnels");
}

#[test]
fn cluster_is_not_reported_as_encrypted_while_a_node_that_is_down_may_send_clear_text() {
    let mut view = cluster_in(Sending, "node a | node b down");
    step(&mut view);
    acknowledge(&mut view, "a");

    step(&mut view);
    let waiting = progress(&view).unwrap();
    acknowledge(&mut view, "b");
    step(&mut view);
    view.apply_unchecked(&Change::Put(notation::node("joining").into()));
    step(&mut view);

    assert_eq!((waiting.state, waiting.down), (State::Enabling, vec!["b".to_owned()]));
    assert_eq!(progress(&view).unwrap().state, State::Enabled);
}

#[test]
fn blocked_port_stops_the_switch_and_another_port_starts_it_again() {
    let mut view = cluster_in(Probing, "node a | node b");
    let peer = node(&view, "b").id;
    report(&mut view, "a", |status| status.unreachable = vec![peer]);
    assert_eq!(step(&mut view), Some(Probing));
    assert_eq!(progress(&view).unwrap().errors, ["a cannot reach b on port 4790/udp"]);

    change_cluster(&mut view, |cluster| {
        cluster.spec.labels.insert(label::DATA_PATH_ENCRYPTION_PORT.name.into(), "5000".into());
    });

    assert_eq!([(); 3].map(|()| step(&mut view)), [None, Some(Prepared), Some(Prepared)]);
    let progress = progress(&view).unwrap();
    assert_eq!((progress.port, progress.errors.len()), (5000, 0));
}

#[test]
fn node_that_goes_down_after_a_failure_still_stops_the_switch() {
    for (phase, next, error) in
        [(Prepared, Probing, "port in use"), (Probing, Sending, "no link"), (Probing, Sending, "")]
    {
        let mut view = cluster_in(phase, "node a | node b down");
        let peer = node(&view, "a").id;
        report(&mut view, "b", |status| {
            status.error = error.into();
            status.unreachable.extend(error.is_empty().then_some(peer));
        });

        assert_eq!(step(&mut view), Some(phase));
        assert!(progress(&view).unwrap().errors[0].ends_with("start it, or run 'drover node rm b'"));

        let mut cancelled = view.clone();
        request(&mut cancelled, "false");
        assert_eq!(step(&mut cancelled), None);
        report(&mut view, "b", |status| status.epoch = EPOCH - 1);
        assert_eq!(step(&mut view), Some(next), "a failure in an earlier switch does not count");
    }
}

#[test]
fn failed_tunnel_stops_switching_on_but_not_off() {
    let mut view = cluster_in(Sending, "node a");
    report(&mut view, "a", |status| status.error = "port in use".into());
    assert_eq!(step(&mut view), Some(Sending));
    assert_eq!(progress(&view).unwrap().errors, ["the tunnel of a has failed: port in use"]);

    request(&mut view, "false");

    assert_eq!(step(&mut view), Some(Prepared));
    acknowledge(&mut view, "a");
    assert_eq!(step(&mut view), None);
}

#[test]
fn pair_without_a_clear_path_stops_switching_off_but_not_its_cancellation() {
    for (nodes, error) in [
        ("node a | node b", "b cannot reach a on port 4789/udp"),
        ("node a | node b down", "b is down, and its path for clear text did not work"),
    ] {
        let mut view = cluster_in(Enforced, nodes);
        let peer = node(&view, "a").id;
        request(&mut view, "false");
        step(&mut view);
        acknowledge(&mut view, "a");
        acknowledge(&mut view, "b");
        report(&mut view, "b", |status| status.unreachable = vec![peer]);

        assert_eq!((step(&mut view), is_probing(&view)), (Some(Sending), true));
        assert!(progress(&view).unwrap().errors[0].starts_with(error));

        let mut cancelled = view.clone();
        request(&mut cancelled, "true");
        assert_eq!(progress(&cancelled).unwrap().errors, [""; 0]);
        assert_eq!(step(&mut cancelled), Some(Enforced));
        report(&mut view, "b", |status| status.unreachable.clear());
        assert_eq!((step(&mut view), is_probing(&view)), (Some(Prepared), false));
    }
}

#[test]
fn repeated_cancellation_skips_no_wait() {
    let mut view = cluster_in(Sending, "node a");

    for setting in ["false", "true", "false"] {
        request(&mut view, setting);
        assert_eq!(step(&mut view), Some(Prepared), "the node may still send into the tunnel");
    }
}

#[test]
fn next_keys_are_used_once_all_live_nodes_have_them() {
    let mut view = cluster_in(Enforced, "node a | node b | node c down");
    change_cluster(&mut view, |cluster| {
        cluster.encryption.as_mut().unwrap().tunnel.next_key_generation = Some(9)
    });

    for (name, generation) in [("a", EPOCH), ("b", 9)] {
        report(&mut view, name, |status| status.keys.extend([(9, TunnelKey([9; 32]))]));
        step(&mut view);
        assert_eq!(view.cluster().unwrap().tunnel().unwrap().key_generation, generation);
    }
    for (name, is_replacing) in [("a", true), ("b", false)] {
        report(&mut view, name, |status| status.keys.retain(|generation, _| *generation == 9));
        assert_eq!(progress(&view).unwrap().is_replacing_keys, is_replacing);
    }
    assert_eq!(progress(&view).unwrap().down, ["c"]);
}

#[test]
fn switch_needs_a_request() {
    let mut view = notation::parse("node a");
    assert_eq!((step(&mut view), progress(&view)), (None, None));
    request(&mut view, "true");
    assert!(next_state(&view).is_some());
}
