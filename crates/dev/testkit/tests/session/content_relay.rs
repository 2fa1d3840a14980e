//! The content sessions of a large cluster, which followers relay.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use consensus::Config;
use content_exchange::{ContentExchange, ContentProvider};
use content_tracker::ContentTracker;
use control::Control;
use futures_util::{StreamExt, stream};
use identity::{Role, Tls};
use image::{Content, ContentSource, Digest, Fallback, Peers};
use tokio::net::TcpListener;
use tokio::sync::watch;
use tonic::service::Routes;
use tonic::{Code, Request};
use wire::pb;
use wire::pb::content_notice::Kind as Notice;
use wire::pb::content_report::Kind as Report;
use wire::pb::content_tracker_client::ContentTrackerClient;

use crate::cluster::{Cluster, TIMEOUT, node_id, now, wait_until};

const TICK: Duration = Duration::from_millis(300);

/// Serves the content sessions of a manager until the test ends, and returns their address.
async fn serve(control: &Control, tls: Tls) -> String {
    serve_tracker(ContentTracker::new(control.proposer().clone(), tls.clone()).0, tls).await
}

async fn serve_tracker(tracker: ContentTracker, tls: Tls) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let routes = Routes::new(tracker.service());
    tokio::spawn(identity::serve(listener, tls, routes, std::future::pending()));
    address
}

async fn probe(address: &str, tls: &Tls, relayed_node: Option<&str>) -> Result<Notice, Code> {
    let probe = pb::ContentReport { kind: Some(Report::Query(pb::Probe::default())) };
    let mut call = Request::new(stream::iter([probe]).chain(stream::pending()));
    if let Some(name) = relayed_node {
        call.metadata_mut().insert("drover-relayed-node", node_id(name).to_string().parse().unwrap());
    }
    let mut client = ContentTrackerClient::new(identity::channel(address, tls));
    let mut notices = client.track(call).await.map_err(|status| status.code())?.into_inner();
    Ok(notices.message().await.unwrap().unwrap().kind.unwrap())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_of_a_large_cluster_reaches_the_leader_over_the_connection_of_its_agent() {
    let cluster = Cluster::bootstrap_with_tick(now, TICK).await;
    let tls = cluster.add_worker_node("w").await;
    let follower = cluster.follower("m2", Config { tick: TICK, ..Config::default() }).await;
    let address = serve(&follower.control, cluster.identity_as("m2", Role::Manager)).await;
    wait_until("the follower knows the node", || follower.control.view().node_count() == 3).await;
    assert!(matches!(probe(&address, &tls, None).await, Ok(Notice::Leader(_))));

    let nodes: Vec<_> = (0..100).map(|number| format!("node n{number}")).collect();
    cluster.propose_notation(&nodes.join(" | ")).await;
    wait_until("the follower knows all nodes", || follower.control.view().node_count() == 103).await;
    assert!(matches!(probe(&address, &tls, None).await, Ok(Notice::Answer(_))));

    // The exchange knows the address of no manager.
    let _shared = tls.share_channel(&address, identity::session_channel(&address, &tls));
    let ids: BTreeSet<_> = cluster.view().node_ids().map(|id| id.to_string()).collect();
    let (managers, nodes) = (watch::channel(Vec::new()).1, watch::channel(ids).1);
    let (peers, local) = (ContentExchange::default(), SocketAddr::from(([127, 0, 0, 1], 0)));
    let exchange = peers.join(local, local.ip(), tls, managers, nodes, Arc::new([])).await.unwrap();
    let answered = async {
        while !peers.announce().await {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    tokio::select! {
        () = exchange.run() => panic!("the exchange has ended"),
        result = tokio::time::timeout(TIMEOUT, answered) => result.expect("the leader answers"),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_a_current_manager_relays_the_session_of_another_node() {
    let cluster = Cluster::bootstrap().await;
    let address = serve(&cluster.control, cluster.tls.clone()).await;
    let worker = cluster.add_worker_node("w").await;

    for tls in [worker, cluster.identity_as("w", Role::Manager)] {
        assert_eq!(probe(&address, &tls, Some("m1")).await, Err(Code::PermissionDenied));
    }
    assert!(matches!(probe(&address, &cluster.tls, Some("w")).await, Ok(Notice::Answer(_))));
}

/// A store whose only content is empty.
struct EmptyContent(watch::Sender<()>);

#[async_trait::async_trait]
impl ContentProvider for EmptyContent {
    fn digests(&self) -> BTreeSet<Digest> {
        BTreeSet::from([Digest::of(b"")])
    }

    fn watch(&self) -> watch::Receiver<()> {
        self.0.subscribe()
    }

    async fn read(&self, _digest: Digest) -> Option<Content> {
        Some(Content { size_bytes: 0, stream: stream::empty().boxed() })
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn holder_that_fails_at_first_is_tried_again_unless_its_content_was_wrong() {
    let cluster = Cluster::bootstrap().await;
    let tls = cluster.add_worker_node("w").await;
    let (tracker, checks) = ContentTracker::new(cluster.control.proposer().clone(), cluster.tls.clone());
    tokio::spawn(checks);
    let managers = watch::channel(vec![serve_tracker(tracker, cluster.tls.clone()).await]).1;
    let (known, nodes) = watch::channel(BTreeSet::from([node_id("m1").to_string()]));
    let (holder, reader) = (ContentExchange::default(), ContentExchange::default());
    let local = SocketAddr::from(([127, 0, 0, 1], 0));
    let store: Box<dyn ContentProvider> = Box::new(EmptyContent(watch::Sender::new(())));
    let joined = holder.join(
        local,
        local.ip(),
        cluster.tls.clone(),
        managers.clone(),
        nodes.clone(),
        vec![store].into(),
    );
    let holding = joined.await.unwrap();
    let reading = reader.join(local, local.ip(), tls, managers, nodes, Arc::new([])).await.unwrap();

    let requests = async {
        while !holder.announce().await {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        let mut request = reader.request(Digest::of(b""), Fallback::Retry);
        // The holder refuses an unknown reader after two seconds.
        let (source, ()) = tokio::join!(request.next_source(), async {
            tokio::time::sleep(Duration::from_secs(4)).await;
            known.send_modify(|nodes| nodes.extend([node_id("w").to_string()]));
        });
        assert!(matches!(source, ContentSource::Node(_)));
        assert!(matches!(request.next_source().await, ContentSource::Missing));
        let mut unknown = reader.request(Digest::of(b"other"), Fallback::Retry);
        assert!(matches!(unknown.next_source().await, ContentSource::Missing));
    };
    tokio::select! {
        () = holding.run() => panic!("the exchange of the holder has ended"),
        () = reading.run() => panic!("the exchange of the reader has ended"),
        result = tokio::time::timeout(TIMEOUT, requests) => result.expect("the requests end"),
    }
}
