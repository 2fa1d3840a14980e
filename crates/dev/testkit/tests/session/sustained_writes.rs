//! Writes at a high rate, for which a leader skips ReadIndex and defers notifications.

use std::time::{Duration, Instant};

use consensus::{Config, UpdateError};
use control::{Control, Error, ErrorKind};
use futures_util::future::join_all;
use model::{Meta, Secret, SecretData, SecretId, SecretKind, SecretSpec};
use store::{Change, View};

use crate::cluster::{Cluster, TIMEOUT, now};

/// Long enough for a burst of writes, and for elections not to happen on a busy machine.
const TICK: Duration = Duration::from_millis(300);

fn spec(name: &str) -> SecretSpec {
    SecretSpec { name: name.to_owned(), data: SecretData(b"x".to_vec()), ..SecretSpec::default() }
}

async fn create(control: &Control, name: &str) -> Result<SecretId, Error> {
    control.create_secret(SecretKind::Config, spec(name)).await
}

async fn create_many(control: &Control, prefix: &str) {
    let creates = (0..40).map(async |number| create(control, &format!("{prefix}-{number}")).await.unwrap());
    join_all(creates).await;
}

fn has_config(view: &View, name: &str) -> bool {
    view.secret_by_name(SecretKind::Config, name).is_some()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn busy_leader_refuses_duplicates_and_watchers_get_the_last_write() {
    let cluster = Cluster::bootstrap_with_tick(now, TICK).await;
    let follower = cluster.follower("m2", Config { tick: TICK, ..Config::default() }).await;
    let watchers = [&cluster.control, &follower.control].map(|control| {
        let mut views = control.proposer().views();
        tokio::spawn(async move { views.wait_for(|view| has_config(view, "last")).await.map(drop) })
    });
    create_many(&cluster.control, "burst").await;

    let results = join_all((0..8).map(|_| create(&cluster.control, "last"))).await;

    let errors: Vec<Error> = results.into_iter().filter_map(Result::err).collect();
    assert_eq!(errors.iter().map(|error| error.kind).collect::<Vec<_>>(), [ErrorKind::AlreadyExists; 7]);
    for watcher in watchers {
        tokio::time::timeout(TIMEOUT, watcher).await.expect("it is woken").unwrap().unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn decision_of_a_busy_leader_is_repeated_if_another_one_has_led_meanwhile() {
    let cluster = Cluster::bootstrap_with_tick(now, TICK).await;
    let follower = cluster.follower("m2", Config { tick: TICK, ..Config::default() }).await;
    let write_through_follower = async |name: &str| {
        lead(&follower.control, &cluster.control).await;
        create(&follower.control, name).await.unwrap();
        lead(&cluster.control, &follower.control).await;
    };
    let deadline = Instant::now() + TIMEOUT;

    // If the burst was too slow for the leader to be busy, its first decision follows a read, and stands.
    for round in 0.. {
        let (name, mut seen) = (format!("other-{round}"), Vec::new());
        create_many(&cluster.control, &format!("burst-{round}")).await;
        let updated = cluster.control.proposer().update(|view| {
            if seen.is_empty() {
                let runtime = tokio::runtime::Handle::current();
                tokio::task::block_in_place(|| runtime.block_on(write_through_follower(&name)));
            }
            seen.push(has_config(view, &name));
            let (id, spec) = (SecretId::from_bits(round), spec(&format!("own-{round}")));
            let config = Secret { id, meta: Meta::default(), kind: SecretKind::Config, spec };
            Ok::<_, UpdateError>(vec![Change::Put(config.into())])
        });
        updated.await.unwrap();

        if seen == [false, true] {
            break;
        }
        assert!(Instant::now() < deadline, "the decision was made with these views: {seen:?}");
    }
}

/// Transfers leadership to `next` from the other manager.
async fn lead(next: &Control, former: &Control) {
    let deadline = Instant::now() + TIMEOUT;
    while !next.proposer().status().is_leader() {
        assert!(Instant::now() < deadline, "leadership is not transferred");
        let _unconfirmed = former.proposer().raft().transfer_leadership(None).await;
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}
