//! The notes of a change, which are never refused.

use model::{Risk, ServiceSpec};
use safety::RiskFacts;

use crate::risks::{accepting, store_spec, two_nodes, with_mount_option, with_project_volumes};
use crate::support::spec;

/// Asserts that a spec has no risk, and only this note, which its acceptance silences.
fn assert_note(view: &store::View, spec: ServiceSpec, facts: &RiskFacts, expected: Option<Risk>) {
    let found = safety::notes(view, &spec, facts);
    assert_eq!(Risk::join(found.iter().map(|it| &it.finding.risk)), Risk::join(&expected), "{spec:?}");
    assert!(safety::risks(view, &spec, facts).is_empty(), "{spec:?}");
    if let Some(risk) = expected {
        assert!(safety::notes(view, &accepting(spec, risk), facts).is_empty(), "{risk}");
    }
}

#[test]
fn setting_without_evidence_of_harm_gets_a_note() {
    let on_nfs = |words: &str| with_mount_option(words, "type", "nfs");
    for (state, spec, expected) in [
        ("web : 1→a running written=/files", spec("web x2"), Some(Risk::AnonymousVolume)),
        ("web : 1→a running anonymous=/files", spec("web x2"), None),
        ("web : 1→a running written=/files", spec("web x0"), Some(Risk::AnonymousVolume)),
        ("web : 1→a running written=/data", spec("web volume=data"), Some(Risk::AnonymousVolume)),
        ("web : 1→a running written=/files", spec("web where=node.hostname==b"), Some(Risk::AnonymousVolume)),
        ("web x2 : 1→a running written=/files", spec("web x3"), None),
        ("web : 1→a running written=/files", spec("web image=next"), None),
        ("web : 1→a running written=/f populated=/f", spec("web image=next"), Some(Risk::AnonymousVolume)),
        ("bound db.1.anonymous a:x=db.1", spec("db"), Some(Risk::AnonymousVolume)),
        ("", spec("agent bind=/"), Some(Risk::DockerPaths)),
        ("", spec("web x2 drover.accept_risks=two-writers volume-bind=/data"), Some(Risk::HostPath)),
        ("", spec("web volume-bind=/data"), None),
        (
            "node c",
            spec("web x2 drover.accept_risks=two-writers volume-bind=/data where=node.hostname!=c"),
            Some(Risk::HostPath),
        ),
        ("", spec("web x2 drover.accept_risks=two-writers volume-bind=/data where=node.hostname==a"), None),
        ("", with_project_volumes("agent global volume=data"), Some(Risk::SeparateCopies)),
        ("", on_nfs("db volume=data image=redis"), Some(Risk::UnfencedVolume)),
        ("", on_nfs("db volume=data image=redis fencing=30s"), None),
        ("", on_nfs("web volume=data"), None),
        ("node c volume=data", on_nfs("web volume=data"), Some(Risk::MountOptions)),
        ("node c mounted=data", spec("web volume=data"), Some(Risk::MountOptions)),
        ("bound data a:x=db.1", spec("db volume=data where=node.hostname==a"), None),
    ] {
        assert_note(&two_nodes(state), spec, &RiskFacts::default(), expected);
    }
}

#[test]
fn unpushed_build_and_restored_secret_get_notes() {
    let [earlier, current] = [1, 2].map(|number| {
        let mut spec = spec("web");
        spec.task.container.secrets.push(model::SecretMount {
            kind: model::SecretKind::Secret,
            id: model::SecretId::from_bits(number),
            name: format!("key.{number}"),
            target: "key".to_owned(),
            uid: 0,
            gid: 0,
            mode: 0o444,
        });
        spec
    });
    let mut view = two_nodes("");
    store_spec(&mut view, current);
    let unpushed_builds = vec![safety::UnpushedBuild { tag: "web:1".to_owned(), node: "a".to_owned() }];
    for (facts, expected) in [
        (RiskFacts::default(), None),
        (RiskFacts { is_rollback: true, ..RiskFacts::default() }, Some(Risk::ReplacedSecret)),
        (RiskFacts { unpushed_builds, ..RiskFacts::default() }, Some(Risk::OutdatedImage)),
    ] {
        assert_note(&view, earlier.clone(), &facts, expected);
    }
}
