use std::time::SystemTime;

use control::{ErrorKind, Rotation};
use model::Version;

use crate::support::Cluster;

#[tokio::test]
async fn cluster_update_changes_settings_and_only_the_requested_token() {
    let cluster = Cluster::new().await;
    let before = (**cluster.view().cluster().unwrap()).clone();
    let mut spec = before.spec.clone();
    spec.task_history_limit = 2;
    let rotate = Rotation { worker: Some("fresh".into()), ..Rotation::default() };

    cluster.control.update_cluster(before.meta.version, spec.clone(), rotate).await.unwrap();

    let view = cluster.view();
    let after = view.cluster().unwrap();
    assert_eq!(after.spec, spec);
    assert_eq!(
        (after.join_tokens.worker.as_str(), &after.join_tokens.manager),
        ("fresh", &before.join_tokens.manager)
    );
}

#[tokio::test]
async fn unlock_key_exists_only_while_autolock_is_enabled() {
    let cluster = Cluster::new().await;
    // Each case: autolock, the new key, and the expected key.
    let cases =
        [(true, Some("one"), "one"), (true, None, "one"), (true, Some("two"), "two"), (false, Some("x"), "")];

    for (autolock, fresh, expected) in cases {
        let before = (**cluster.view().cluster().unwrap()).clone();
        let spec = model::ClusterSpec { autolock, ..before.spec };
        let rotate = Rotation { unlock_key: fresh.map(Into::into), ..Rotation::default() };
        cluster.control.update_cluster(before.meta.version, spec, rotate).await.unwrap();

        assert_eq!(cluster.view().cluster().unwrap().unlock_key.0, expected);
    }
}

#[tokio::test]
async fn root_ca_is_rotated_to_a_generated_or_supplied_root() {
    let cluster = Cluster::new().await;
    let found = (**cluster.view().cluster().unwrap()).clone();
    let update = async |counter: u64, root_ca: Option<model::RootCa>| {
        let before = (**cluster.view().cluster().unwrap()).clone();
        let spec = model::ClusterSpec { ca_force_rotate: counter, ..before.spec };
        let rotate = Rotation { root_ca, ..Rotation::default() };
        let done = cluster.control.update_cluster(before.meta.version, spec, rotate).await;
        let after = (**cluster.view().cluster().unwrap()).clone();
        assert_eq!((&after.root_ca, &after.join_tokens), (&found.root_ca, &found.join_tokens));
        done.map(|()| after.root_rotation)
    };
    let given = identity::RootCa::generate(SystemTime::now()).unwrap();
    let given = model::RootCa {
        certificate_pem: given.certificate_pem().to_owned(),
        key_pem: given.key_pem().unwrap().to_owned(),
    };
    let wrong = model::RootCa { key_pem: found.root_ca.key_pem.clone(), ..given.clone() };

    let none = update(0, None).await.unwrap();
    let first = update(1, None).await.unwrap().unwrap();
    let same = update(1, None).await.unwrap().unwrap();
    // A client that does not know the counter.
    let lower = update(0, None).await.unwrap().unwrap();
    let second = update(0, Some(given.clone())).await.unwrap().unwrap();
    let refused = update(0, Some(wrong)).await.unwrap_err();

    assert_eq!(none, None);
    assert!(first == same && same == lower);
    assert_ne!(first.root_ca, found.root_ca);
    assert_eq!(second.root_ca, given);
    assert_eq!(second.tls_info.trust_root_pem, found.root_ca.certificate_pem);
    let trusted = cluster.view().cluster().unwrap().trusted_roots_pem();
    assert_eq!(trusted, found.root_ca.certificate_pem + &given.certificate_pem);
    assert_eq!(refused.kind, ErrorKind::Invalid);
    assert!(refused.message.ends_with("the root key does not belong to the root certificate"), "{refused}");
}

#[tokio::test]
async fn unsupported_and_stale_cluster_updates_are_refused() {
    let cluster = Cluster::new().await;
    let before = (**cluster.view().cluster().unwrap()).clone();
    let version = before.meta.version;
    let update = |version, change: fn(&mut model::ClusterSpec)| {
        let mut spec = before.spec.clone();
        change(&mut spec);
        let control = cluster.control.clone();
        async move { control.update_cluster(version, spec, Rotation::default()).await.unwrap_err() }
    };

    let stale = update(Version(0), |_| {}).await;
    let ticks = update(version, |spec| spec.raft.election_tick += 1).await;
    let name = update(version, |spec| spec.name = "mine".into()).await;

    assert_eq!((stale.kind, stale.message.as_str()), (ErrorKind::OutOfSequence, "update out of sequence"));
    assert_eq!(ticks.kind, ErrorKind::Unimplemented);
    assert_eq!(name.kind, ErrorKind::Invalid);
    assert_eq!(cluster.view().cluster().unwrap().meta.version, version);
}
