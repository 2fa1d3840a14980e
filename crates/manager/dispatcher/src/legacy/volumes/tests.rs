use std::pin::Pin;

use model::NodeId;
use tokio::net::TcpListener;
use tokio::task::JoinSet;
use tonic::transport::Server;
use tonic::{Request, Response};
use wire::pb::dispatcher_server::{self, DispatcherServer};
use wire::pb::manager_message::Kind as RequestKind;

use super::*;
use crate::stream_broker::forward;

const NODE: NodeId = NodeId::from_bits(1);
const OTHER: NodeId = NodeId::from_bits(2);

/// A manager that only serves volumes. One node is connected to it, and `delivering` is the node that opens streams.
#[derive(Clone)]
struct Manager {
    broker: VolumeBroker,
    agent: mpsc::Sender<pb::ManagerMessage>,
    delivering_node: NodeId,
}

type Responses<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>>;

#[tonic::async_trait]
impl dispatcher_server::Dispatcher for Manager {
    type SessionStream = Responses<pb::ManagerMessage>;
    type WatchSettledStream = Responses<pb::AppliedByNodes>;
    type LogsStream = Responses<pb::LogRecord>;
    type PublishLogsStream = Responses<pb::LogAcknowledgement>;
    type CarryVolumeStream = Responses<pb::VolumeMessage>;
    type DeliverVolumeStream = Responses<pb::VolumeMessage>;
    type ConnectNodeStream = Responses<pb::ConnectionData>;
    type AcceptConnectionStream = Responses<pb::ConnectionData>;

    async fn connect_node(
        &self,
        _: Request<Streaming<pb::ConnectionData>>,
    ) -> Result<Response<Self::ConnectNodeStream>, Status> {
        Err(Status::unimplemented("no connections here"))
    }

    async fn accept_connection(
        &self,
        _: Request<Streaming<pb::ConnectionData>>,
    ) -> Result<Response<Self::AcceptConnectionStream>, Status> {
        Err(Status::unimplemented("no connections here"))
    }

    async fn carry_volume(
        &self,
        request: Request<Streaming<pb::VolumeMessage>>,
    ) -> Result<Response<Self::CarryVolumeStream>, Status> {
        let mut incoming = request.into_inner();
        let query = read_query(&mut incoming).await?;
        let VolumeStream { incoming: from_agent, outgoing: to_agent } = self
            .broker
            .request_stream(NODE, &self.agent, &query.id.clone(), RequestKind::Volume(query))
            .await?;
        drop(tokio::spawn(forward(incoming, to_agent)));
        Ok(Response::new(Box::pin(from_agent)))
    }

    async fn deliver_volume(
        &self,
        request: Request<Streaming<pb::VolumeMessage>>,
    ) -> Result<Response<Self::DeliverVolumeStream>, Status> {
        let mut incoming = request.into_inner();
        let query = read_query(&mut incoming).await?;
        let outgoing = self.broker.accept_stream(self.delivering_node, &query.id, incoming)?;
        Ok(Response::new(Box::pin(outgoing.map(Ok))))
    }

    async fn session(
        &self,
        _: Request<Streaming<pb::AgentMessage>>,
    ) -> Result<Response<Self::SessionStream>, Status> {
        Err(Status::unimplemented("no sessions here"))
    }

    async fn watch_settled(
        &self,
        _: Request<pb::WatchAppliedRequest>,
    ) -> Result<Response<Self::WatchSettledStream>, Status> {
        Err(Status::unimplemented("no log indexes here"))
    }

    async fn network_reports(
        &self,
        _: Request<pb::NetworkQuery>,
    ) -> Result<Response<pb::NetworkReportList>, Status> {
        Err(Status::unimplemented("no networks here"))
    }

    async fn report_networks(
        &self,
        _: Request<pb::NetworkReport>,
    ) -> Result<Response<pb::ReportNetworksResponse>, Status> {
        Err(Status::unimplemented("no networks here"))
    }

    async fn relay(&self, _: Request<pb::RelayRequest>) -> Result<Response<pb::RelayResponse>, Status> {
        Err(Status::unimplemented("no relay here"))
    }

    async fn logs(&self, _: Request<pb::LogQuery>) -> Result<Response<Self::LogsStream>, Status> {
        Err(Status::unimplemented("no logs here"))
    }

    async fn publish_logs(
        &self,
        _: Request<Streaming<pb::LogRecord>>,
    ) -> Result<Response<Self::PublishLogsStream>, Status> {
        Err(Status::unimplemented("no logs here"))
    }
}

struct Fixture {
    client: DispatcherClient<Channel>,
    agent_messages: mpsc::Receiver<pb::ManagerMessage>,
    _serving: JoinSet<()>,
}

/// Returns a manager whose agent is the test.
async fn fixture(delivering: NodeId) -> Fixture {
    let (agent, agent_messages) = mpsc::channel(4);
    let manager = Manager { broker: VolumeBroker::default(), agent, delivering_node: delivering };
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = format!("http://{}", listener.local_addr().unwrap());
    let mut serving = JoinSet::new();
    serving.spawn(async move {
        let incoming = tokio_stream::wrappers::TcpListenerStream::new(listener);
        Server::builder()
            .add_service(DispatcherServer::new(manager))
            .serve_with_incoming(incoming)
            .await
            .unwrap();
    });
    Fixture { client: DispatcherClient::connect(address).await.unwrap(), agent_messages, _serving: serving }
}

impl Fixture {
    /// Opens a stream to a volume. The agent at the other end sends these messages and then records what it receives.
    async fn open(&mut self, messages: Vec<Kind>) -> (VolumeStream, JoinSet<Vec<pb::VolumeMessage>>) {
        let mut agents = JoinSet::new();
        let calling = tokio::spawn(call(self.client.clone(), query()));
        let Some(RequestKind::Volume(volume_query)) = self.agent_messages.recv().await.unwrap().kind else {
            panic!("the agent is asked for something else");
        };
        let mut client = self.client.clone();
        agents.spawn(async move {
            let (sender, outgoing) = mpsc::channel(16);
            sender.send(message(Kind::Query(volume_query))).await.unwrap();
            for kind in messages {
                sender.send(message(kind)).await.unwrap();
            }
            let mut incoming =
                client.deliver_volume(ReceiverStream::new(outgoing)).await.unwrap().into_inner();
            let mut received = Vec::new();
            while let Ok(Some(next)) = incoming.message().await {
                let is_last = matches!(next.kind, Some(Kind::End(_)));
                received.push(next);
                if is_last {
                    sender.send(self::message(Kind::End(pb::VolumeEnd {}))).await.unwrap();
                }
            }
            received
        });
        (calling.await.unwrap().unwrap(), agents)
    }
}

fn query() -> pb::VolumeQuery {
    pb::VolumeQuery { id: "q".into(), node_id: NODE.to_string(), volume: "data".into(), action: 1 }
}

fn bytes(text: &'static str) -> Kind {
    Kind::Archive(Bytes::from(text))
}

fn end() -> Kind {
    Kind::End(pb::VolumeEnd {})
}

fn failure(kind: pb::VolumeFailureKind) -> Kind {
    Kind::Failure(pb::VolumeFailure { kind: kind.into(), message: "no such volume".into() })
}

async fn exported(messages: Vec<Kind>) -> Result<Vec<Result<Bytes, VolumeErrorKind>>, VolumeErrorKind> {
    let mut fixture = fixture(NODE).await;
    let (stream, _agent) = fixture.open(messages).await;
    let archive = receive_archive(stream).await.map_err(|error| error.kind)?;
    Ok(archive.map(|next| next.map_err(|error| error.kind)).collect().await)
}

#[tokio::test]
async fn exported_archive_arrives_unchanged() {
    let chunks = exported(vec![bytes("a "), bytes("tree"), end()]).await.unwrap();
    let empty_archive = exported(vec![end()]).await.unwrap();

    assert_eq!(chunks, [Ok("a ".into()), Ok("tree".into())]);
    assert_eq!(empty_archive, []);
}

#[tokio::test]
async fn early_errors_are_returned_immediately_and_later_errors_abort_the_archive() {
    let not_found = failure(pb::VolumeFailureKind::NotFound);
    let failed = failure(pb::VolumeFailureKind::Unspecified);

    assert_eq!(exported(vec![not_found, end()]).await, Err(VolumeErrorKind::NotFound));
    let chunks = exported(vec![bytes("half"), failed]).await.unwrap();

    assert_eq!(chunks, [Ok("half".into()), Err(VolumeErrorKind::Failed)]);
}

#[tokio::test]
async fn archive_without_an_end_marker_is_incomplete() {
    let mut fixture = fixture(NODE).await;
    let (stream, mut agent) = fixture.open(vec![bytes("half")]).await;

    let mut archive = std::pin::pin!(receive_archive(stream).await.unwrap());
    assert_eq!(archive.next().await, Some(Ok("half".into())));
    agent.shutdown().await;

    assert_eq!(archive.next().await.unwrap().unwrap_err().kind, VolumeErrorKind::Failed);
    assert_eq!(archive.next().await, None);
}

#[tokio::test]
async fn archive_reaches_the_node_in_small_chunks() {
    let mut fixture = fixture(NODE).await;
    let (stream, mut agent) = fixture.open(Vec::new()).await;
    let large_chunk = Bytes::from(vec![7; 3 * CHUNK_BYTES_MAX + 1]);

    send_archive(stream, futures_util::stream::iter([Ok(large_chunk.clone())])).await.unwrap();

    let received = agent.join_next().await.unwrap().unwrap();
    let parts = received.into_iter().filter_map(|next| match next.kind {
        Some(Kind::Archive(bytes)) => Some(bytes),
        Some(Kind::End(_)) => None,
        other => panic!("{other:?}"),
    });
    let parts: Vec<Bytes> = parts.collect();
    assert_eq!(parts.len(), 4);
    assert_eq!(parts.concat(), large_chunk);
}

#[tokio::test]
async fn node_may_refuse_before_the_upload_completes() {
    let mut fixture = fixture(NODE).await;
    let (stream, _agent) = fixture.open(vec![failure(pb::VolumeFailureKind::Conflict)]).await;

    let endless = futures_util::stream::repeat_with(|| Ok(Bytes::from_static(b"more")));
    let refused = send_archive(stream, endless).await.unwrap_err();

    assert_eq!((refused.kind, refused.message.as_str()), (VolumeErrorKind::Conflict, "no such volume"));
}

#[tokio::test]
async fn interrupted_archive_is_sent_without_an_end_marker() {
    let mut fixture = fixture(NODE).await;
    let (stream, mut agent) = fixture.open(Vec::new()).await;

    let interrupted_archive =
        [Ok(Bytes::from_static(b"half")), Err(std::io::Error::other("the client has gone"))];
    let failed = send_archive(stream, futures_util::stream::iter(interrupted_archive)).await.unwrap_err();

    let received = agent.join_next().await.unwrap().unwrap();
    assert_eq!(failed.kind, VolumeErrorKind::Invalid);
    assert!(!received.iter().any(|next| matches!(next.kind, Some(Kind::End(_)))), "{received:?}");
}

#[tokio::test]
async fn agent_that_does_not_start_the_transfer_times_out() {
    let fixture = fixture(NODE).await;

    let status = call(fixture.client.clone(), query()).await.unwrap_err();

    assert!(status.message().contains("did not answer"), "{status}");
}

#[tokio::test]
async fn deliveries_from_other_nodes_are_not_accepted() {
    let mut fixture = fixture(OTHER).await;
    let calling = tokio::spawn(call(fixture.client.clone(), query()));
    fixture.agent_messages.recv().await.unwrap();

    let (sender, outgoing) = mpsc::channel(1);
    sender.send(message(Kind::Query(query()))).await.unwrap();
    let refused = fixture.client.deliver_volume(ReceiverStream::new(outgoing)).await.unwrap_err();

    assert_eq!(refused.code(), tonic::Code::NotFound);
    assert!(calling.await.unwrap().is_err());
}
