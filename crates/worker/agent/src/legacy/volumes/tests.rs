use std::pin::Pin;
use std::sync::Mutex;

use futures_util::Stream;
use tokio::net::TcpListener;
use tonic::transport::Server;
use tonic::{Request, Response, Status};
use wire::pb::dispatcher_server::{Dispatcher, DispatcherServer};

use super::*;
use crate::fake::FakeRuntime;

/// A manager that sends these messages to an agent, and records what it receives.
#[derive(Clone)]
struct Manager {
    responses: Vec<Kind>,
    received: Arc<Mutex<Vec<Kind>>>,
    finished: mpsc::Sender<()>,
}

type Responses<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>>;

#[tonic::async_trait]
impl Dispatcher for Manager {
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
        Err(Status::unimplemented("this manager has one agent"))
    }

    async fn accept_connection(
        &self,
        _: Request<Streaming<pb::ConnectionData>>,
    ) -> Result<Response<Self::AcceptConnectionStream>, Status> {
        Err(Status::unimplemented("no connections here"))
    }

    async fn deliver_volume(
        &self,
        request: Request<Streaming<pb::VolumeMessage>>,
    ) -> Result<Response<Self::DeliverVolumeStream>, Status> {
        let (manager, mut incoming) = (self.clone(), request.into_inner());
        drop(tokio::spawn(async move {
            while let Ok(Some(received)) = incoming.message().await {
                manager.received.lock().unwrap().extend(received.kind);
            }
            let _test_over = manager.finished.send(()).await;
        }));
        let responses = self.responses.clone().into_iter().map(|kind| Ok(message(kind)));
        Ok(Response::new(Box::pin(futures_util::stream::iter(responses))))
    }

    async fn carry_volume(
        &self,
        _: Request<Streaming<pb::VolumeMessage>>,
    ) -> Result<Response<Self::CarryVolumeStream>, Status> {
        Err(Status::unimplemented("this manager has one agent"))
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
        Err(Status::unimplemented("no other managers here"))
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

/// Returns the imported archives and the messages sent by an agent that is asked for its volume `data` and receives
/// these messages.
async fn outcome(
    fake: FakeRuntime,
    action: pb::VolumeAction,
    responses: Vec<Kind>,
) -> (Vec<String>, Vec<String>) {
    let (finished, mut ended) = mpsc::channel(1);
    let manager = Manager { responses, received: Arc::default(), finished };
    let received = manager.received.clone();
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
    let client = DispatcherClient::connect(address).await.unwrap();
    let (fake, mut volumes) = (Arc::new(fake), VolumeTransfers::default());
    let query = pb::VolumeQuery {
        id: "q".into(),
        volume: "data".into(),
        action: action.into(),
        ..Default::default()
    };

    volumes.start(query, fake.clone(), client);
    ended.recv().await.unwrap();

    let messages = received.lock().unwrap().iter().map(describe).collect();
    (fake.imported(), messages)
}

fn describe(kind: &Kind) -> String {
    match kind {
        Kind::Query(query) => format!("for {}", query.id),
        Kind::Archive(bytes) => String::from_utf8(bytes.to_vec()).unwrap(),
        Kind::End(_) => "end".into(),
        Kind::Failure(failure) => format!("{:?}: {}", failure.kind(), failure.message),
    }
}

fn archive(text: &'static str) -> Kind {
    Kind::Archive(text.into())
}

fn end() -> Kind {
    Kind::End(pb::VolumeEnd {})
}

#[tokio::test]
async fn volume_is_sent_in_chunks() {
    let fake = FakeRuntime::default();
    fake.add_volume("data", &["a ", "tree"]);

    let (_, messages) = outcome(fake, pb::VolumeAction::Export, Vec::new()).await;

    assert_eq!(messages, ["for q", "a ", "tree", "end"]);
}

#[tokio::test]
async fn failed_export_sends_an_error_instead_of_an_end_marker() {
    let (_, missing) = outcome(FakeRuntime::default(), pb::VolumeAction::Export, Vec::new()).await;
    let fake = FakeRuntime::default();
    fake.add_volume("data", &["half", "broken"]);
    let (_, broken) = outcome(fake, pb::VolumeAction::Export, Vec::new()).await;

    assert_eq!(missing, ["for q", "NotFound: get data: no such volume"]);
    assert_eq!(broken, ["for q", "half", "Unspecified: a bad sector"]);
}

#[tokio::test]
async fn only_complete_archives_are_unpacked() {
    let import = async |fake, action, responses| outcome(fake, action, responses).await;
    let complete = vec![archive("a "), archive(""), archive("tree"), end()];
    let nonempty = || {
        let fake = FakeRuntime::default();
        fake.add_volume("data", &["old"]);
        fake
    };

    let fresh = import(FakeRuntime::default(), pb::VolumeAction::Import, complete.clone()).await;
    let refused = import(nonempty(), pb::VolumeAction::Import, complete.clone()).await;
    let merged = import(nonempty(), pb::VolumeAction::Merge, complete).await;
    let truncated = import(FakeRuntime::default(), pb::VolumeAction::Import, vec![archive("a ")]).await;

    assert_eq!(fresh, (vec!["data: a tree".to_owned()], vec!["for q".to_owned(), "end".to_owned()]));
    assert_eq!(refused.1, ["for q", "Conflict: import data: the volume is not empty"]);
    assert_eq!(merged.0, ["data: a tree"]);
    assert_eq!((truncated.0.len(), truncated.1[1].as_str()), (0, "Unspecified: the archive breaks off"));
}
