//! Revocation of removed nodes, and limits for anonymous connections.

use super::*;

#[tokio::test]
async fn removed_node_is_refused_although_its_certificate_is_valid() {
    let cluster = Cluster::generate();
    let manager = Manager::start_for_nodes(&cluster).await;
    let mut clients = [("worker-1", Role::Worker), ("manager-2", Role::Manager), ("worker-2", Role::Worker)]
        .map(|(node_id, role)| manager.client(cluster.identity(node_id, role)));
    for client in &mut clients {
        root_of(client).await.unwrap();
    }

    manager.tls.set_revoked(["worker-1", "manager-2"].map(str::to_owned).into());

    let [worker, other_manager, remaining] = &mut clients;
    for (client, node_id) in [(worker, "worker-1"), (other_manager, "manager-2")] {
        // The existing connection may be closed first.
        let refused = eventually(|| {
            let mut client = client.clone();
            async move { root_of(&mut client).await.err().filter(|status| !status.details().is_empty()) }
        })
        .await;
        assert_eq!((refused.code(), refused.details()), (Code::PermissionDenied, NODE_REMOVED_DETAILS));
        assert!(refused.message().starts_with(&format!("node {node_id} was removed")), "{refused}");
    }
    root_of(remaining).await.unwrap();
}

#[tokio::test]
async fn connections_that_were_open_end_when_their_node_is_removed() {
    let cluster = Cluster::generate();
    let tls = Tls::new(cluster.identity("manager-1", Role::Manager));
    let peer =
        |node_id: &str, role| Peer { node_id: node_id.into(), role, not_after: SystemTime::now() + DAY };
    let (worker, manager, remaining) =
        (peer("worker-1", Role::Worker), peer("manager-2", Role::Manager), peer("manager-3", Role::Manager));
    let ends = async { tokio::join!(tls.wait_until_revoked(&worker), tls.wait_until_revoked(&manager)) };
    let kept_ends = tls.wait_until_revoked(&remaining);
    tokio::pin!(ends, kept_ends);
    let open = poll_once(&mut ends).await.is_none();

    tls.set_revoked(["worker-1", "manager-2"].map(str::to_owned).into());

    assert!(open, "nobody is removed yet");
    tokio::time::timeout(Duration::from_secs(20), &mut ends).await.expect("both end");
    assert!(poll_once(&mut kept_ends).await.is_none(), "another node's connection goes on");
    let mut later = Box::pin(tls.wait_until_revoked(&manager));
    assert!(
        poll_once(&mut later).await.is_none(),
        "a new connection stays, so that its calls can be answered"
    );
}

#[tokio::test]
async fn only_a_manager_keeps_its_connection_after_many_cancelled_calls() {
    let [headers, reset, settings, ping] = [1u8, 3, 4, 6];
    let frame = |kind: u8, flags: u8, stream: u8, payload: &[u8]| {
        [[0, 0, payload.len() as u8, kind, flags, 0, 0, 0, stream].as_slice(), payload].concat()
    };
    // In one write, so that the server reads the resets before it accepts a call, as a busy one does.
    let mut frames = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".to_vec();
    frames.extend(frame(settings, 0, 0, &[]));
    for stream in (1..200).step_by(2) {
        // `POST /` with END_HEADERS, and CANCEL.
        frames.extend(frame(headers, 4, stream, &[0x83, 0x86, 0x84]));
        frames.extend(frame(reset, 0, stream, &[0, 0, 0, 8]));
    }
    frames.extend(frame(ping, 0, 0, b"answered"));
    let cluster = Cluster::generate();
    let manager = Manager::start(&cluster).await;

    for role in [Role::Manager, Role::Worker] {
        let connector = TlsConnector::from(Tls::new(cluster.identity("node", role)).client_config());
        let stream = TcpStream::connect(&manager.address).await.unwrap();
        let mut stream = connector.connect("manager.drover".try_into().unwrap(), stream).await.unwrap();
        stream.write_all(&frames).await.unwrap();
        stream.flush().await.unwrap();
        let mut received = Vec::<u8>::new();
        while !received.ends_with(b"answered")
            && let Ok(byte) = stream.read_u8().await
        {
            received.push(byte);
        }

        assert_eq!(received.ends_with(b"answered"), role == Role::Manager, "{role:?}");
    }
}

/// Never answers, so that calls go on as streams do.
struct Unanswered;

#[async_trait]
impl CaSource for Unanswered {
    async fn authority(&self) -> Result<Authority, Status> {
        std::future::pending().await
    }

    async fn admit(&self, _node: NewNode) -> Result<(), Status> {
        std::future::pending().await
    }

    async fn cancel_join(&self, _node_id: &str) -> Result<(), Status> {
        std::future::pending().await
    }

    fn managers(&self) -> Vec<String> {
        Vec::new()
    }

    async fn role(&self, _node_id: &str) -> Result<Role, Status> {
        std::future::pending().await
    }

    async fn is_down(&self, _node_id: &str) -> Result<bool, Status> {
        std::future::pending().await
    }
}

#[tokio::test]
async fn stream_ends_with_the_certificate_that_it_was_opened_with() {
    let cluster = Cluster::generate();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let tls = Tls::new(cluster.identity("manager-1", Role::Manager));
    let routes = Routes::new(CaServer::service(Unanswered));
    tokio::spawn(serve(listener, tls, routes, std::future::pending()));
    let client = |identity| CaClient::new(channel(&address, &Tls::new(identity)));
    let second = Duration::from_secs(1);
    let mut short_lived =
        client(cluster.identity_at("worker-1", Role::Worker, 4 * second, SystemTime::now()));
    let mut long_lived = client(cluster.identity("worker-2", Role::Worker));

    tokio::select! {
        ended = root_of(&mut short_lived) => assert!(ended.is_err()),
        ended = root_of(&mut long_lived) => panic!("its certificate is valid: {ended:?}"),
        () = tokio::time::sleep(20 * second) => panic!("the call outlives its certificate"),
    }
}

/// Polls once.
async fn poll_once<F: Future + Unpin>(future: &mut F) -> Option<F::Output> {
    std::future::poll_fn(|context| match std::pin::Pin::new(&mut *future).poll(context) {
        std::task::Poll::Ready(output) => std::task::Poll::Ready(Some(output)),
        std::task::Poll::Pending => std::task::Poll::Ready(None),
    })
    .await
}

#[tokio::test]
async fn removed_manager_is_not_talked_to() {
    let cluster = Cluster::generate();
    let removed = Manager::start_as(&cluster, cluster.identity("manager-2", Role::Manager), |_| Ok(())).await;
    let tls = Tls::new(cluster.identity("manager-1", Role::Manager));
    tls.set_revoked(["manager-2".to_owned()].into());

    let error = root_of(&mut CaClient::new(channel(&removed.address, &tls))).await.unwrap_err();

    assert!(error.message().contains("manager-2 was removed from the cluster"), "{error}");
}

#[tokio::test]
async fn idle_connections_do_not_block_joins() {
    let cluster = Cluster::generate();
    let manager = Manager::start(&cluster).await;
    let mut silent = Vec::new();
    for _ in 0..300 {
        silent.push(TcpStream::connect(&manager.address).await.unwrap());
    }

    let joined = join(&manager.address, &cluster.token(Role::Worker), "active").await;

    joined.unwrap();
    drop(silent);
}

#[tokio::test]
async fn worker_is_accepted_as_a_server_only_with_the_expected_node_id() {
    let cluster = Cluster::generate();
    let worker = Manager::start_as(&cluster, cluster.identity("worker-1", Role::Worker), |_| Ok(())).await;
    let tls = Tls::new(cluster.identity("worker-2", Role::Worker));
    let call = async |node_id| {
        root_of(&mut CaClient::new(node_channel(&worker.address, node_id, &tls)))
            .await
            .map_err(|it| it.message().to_owned())
    };

    let (expected, other) = (call("worker-1").await, call("worker-3").await);

    assert_eq!(expected.map(drop), Ok(()));
    let error = other.unwrap_err();
    assert!(error.contains("the server is node worker-1 instead of worker-3"), "{error}");
}

#[tokio::test]
async fn connections_with_either_keep_alive_are_served_until_shutdown() {
    let cluster = Cluster::generate();
    let manager = Manager::start_for_nodes(&cluster).await;
    let tls = Tls::new(cluster.identity("worker-1", Role::Worker));
    let client = |_| CaClient::new(long_keep_alive_channel(&manager.address, &tls));
    let mut clients: Vec<_> = (0..=crate::serve::SHORT_KEEP_ALIVE_CONNECTIONS_MAX).map(client).collect();

    for client in &mut clients {
        assert_eq!(root_of(client).await.unwrap(), cluster.root.certificate_pem());
    }
    manager.stop.send(()).unwrap();
    manager.serving.await.unwrap().unwrap();

    assert!(root_of(clients.last_mut().unwrap()).await.is_err());
}
