//! Linearizable reads: a manager lists all writes that were acknowledged before the request.

use std::time::{Duration, Instant};

use consensus::Config;
use control::{Error, ErrorKind};
use model::{SecretData, SecretKind, SecretSpec};

use crate::cluster::{Cluster, TIMEOUT, now};

/// Retries while the managers have no leader, which can happen on a busy machine.
async fn retry_while_unavailable<T>(mut attempt: impl AsyncFnMut() -> Result<T, Error>) -> Result<T, Error> {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        match attempt().await {
            Err(error) if error.kind == ErrorKind::Unavailable && Instant::now() < deadline => {}
            done => return done,
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn follower_reads_see_acknowledged_writes_and_fail_without_a_quorum() {
    let tick = Duration::from_millis(100);
    let cluster = Cluster::bootstrap_with_tick(now, tick).await;
    let config = Config { tick, leader_timeout: Duration::from_secs(2), ..Config::default() };
    let follower = cluster.follower("m2", config).await;

    for number in 0..50 {
        let name = format!("config{number}");
        let spec =
            SecretSpec { name: name.clone(), data: SecretData(b"x".to_vec()), ..SecretSpec::default() };
        let result = retry_while_unavailable(async || {
            cluster.control.create_secret(SecretKind::Config, spec.clone()).await
        })
        .await;
        // An attempt whose response was lost may have created it.
        assert!(result.is_ok() || result.is_err_and(|error| error.kind == ErrorKind::AlreadyExists));

        let view =
            retry_while_unavailable(async || follower.control.linearizable_view().await).await.unwrap();

        assert!(view.secret_by_name(SecretKind::Config, &name).is_some(), "{name} is missing");
    }
    cluster.control.proposer().raft().shutdown().await;
    let error = follower.control.linearizable_view().await.unwrap_err();

    assert_eq!(error.kind, ErrorKind::Unavailable);
    assert!(error.message.starts_with("The swarm does not have a leader"), "{error}");
    assert!(follower.control.view().node_count() > 0, "it has a view, which may be old");
}
