use std::time::Duration;

use control::ErrorKind;
use model::{Timestamp, UpgradeHolder, UpgradeLock};
use store::Change;

use crate::support::Cluster;

fn client(id: &str) -> UpgradeHolder {
    UpgradeHolder::Client(id.to_owned())
}

#[tokio::test]
async fn only_one_upgrade_has_the_lock() {
    let cluster = Cluster::new().await;
    let (control, clients) = (&cluster.control, [client("a"), client("b")]);
    let installation = UpgradeHolder::Installation { node: cluster.node, digest: "sha256:0".into() };

    let (first, second) = tokio::join!(control.lock_upgrade(&clients[0]), control.lock_upgrade(&clients[1]));

    assert_ne!(first.is_ok(), second.is_ok());
    let (holder, other) = if first.is_ok() { (&clients[0], &clients[1]) } else { (&clients[1], &clients[0]) };
    control.lock_upgrade(holder).await.unwrap();
    control.unlock_upgrade(other).await.unwrap();
    assert_eq!(control.lock_upgrade(&installation).await.unwrap_err().kind, ErrorKind::AlreadyExists);
    let may_stage =
        [Some(holder), Some(other), None].map(|client| control.check_upgrade_client(client).is_ok());
    assert_eq!(may_stage, [true, false, false]);

    control.unlock_upgrade(holder).await.unwrap();
    control.lock_upgrade(&installation).await.unwrap();

    assert!(control.lock_upgrade(other).await.unwrap_err().message.contains("is restarting node"));
}

#[tokio::test]
async fn lock_of_an_interrupted_upgrade_expires() {
    let cluster = Cluster::new().await;
    let now = Timestamp(1_000);
    let cases = [(0, true), (30, false), (120, false), (3600, true)];

    for (seconds, is_free) in cases {
        let lock = UpgradeLock { holder: client("a"), expires_at: now.plus(Duration::from_secs(seconds)) };
        let locked =
            model::Cluster { upgrade_lock: Some(lock), ..(**cluster.view().cluster().unwrap()).clone() };
        cluster.put(vec![Change::Put(locked.into())]).await;

        assert_eq!(cluster.control.lock_upgrade(&client("b")).await.is_ok(), is_free, "{seconds} s");
    }
    let stored = cluster.view().cluster().unwrap().upgrade_lock.clone().unwrap();
    assert!(stored.expires_at <= cluster.control.proposer().now().plus(Duration::from_secs(30)));
}

#[tokio::test]
async fn id_of_an_upgrade_is_limited() {
    let control = &Cluster::new().await.control;

    let refused = control.lock_upgrade(&client(&"a".repeat(65))).await.unwrap_err();

    assert_eq!(refused.kind, ErrorKind::Invalid);
    control.lock_upgrade(&client(&"a".repeat(64))).await.unwrap();
}
