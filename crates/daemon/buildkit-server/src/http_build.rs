//! `POST /build` with a session, with outputs, or with BuildKit's progress.

use std::collections::BTreeMap;
use std::sync::Arc;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use builder::{BuildRequest, BuildResult, ContextSource, Protocol, Reference};
use buildkit_wire::Encoded;
use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::stream::BoxStream;
use image::Digest;
use tokio::sync::mpsc;
use tokio_util::io::StreamReader;
use tokio_util::sync::CancellationToken;

use crate::classic::{Output, TextPrinter};
use crate::export::Export;
use crate::exporter::{Destination, Exporter, IMAGE_EXPORTER};
use crate::options::{Options, TransferSpec};
use crate::progress::Progress;
use crate::solve::RunningBuild;
use crate::{Error, Owner, Server};

/// The values of `remote` for a context in the session, and for one in the body of a second request.
const FROM_SESSION: &str = "client-session";
const FROM_UPLOAD: &str = "upload-request";
const RECORDS_MAX: usize = 64;
const DEFINITION_BYTES_MAX: usize = 1 << 20;

/// The body of a request.
pub(crate) type Body = BoxStream<'static, std::io::Result<Bytes>>;

/// The parameters of `POST /build`.
pub struct HttpBuild {
    pub owner: Owner,
    pub request: BuildRequest,
    /// Names the build in further requests; may be empty.
    pub build_id: String,
    /// Empty for none.
    pub session_id: String,
    /// Empty for an image.
    pub outputs: Vec<TransferSpec>,
    pub frontend_options: BTreeMap<String, String>,
    pub entitlements: Vec<String>,
    /// Whether the body has the directory `dockerfile` of a context in the session.
    pub has_definition: bool,
}

/// A line of the response.
#[derive(Debug)]
pub enum BuildRecord {
    Classic(Output),
    /// A `StatusResponse` in base64.
    Trace(String),
    /// The id of the image, after traces.
    Image(Digest),
    Failed(Error),
}

/// Returns the names that a manager assigns to the image of a build that it forwards.
pub fn forwarded_image_names(
    request: BuildRequest,
    outputs: Vec<TransferSpec>,
) -> Result<Vec<Reference>, Error> {
    let mut options = Options { request, ..Options::default() };
    let exporters = parse_exporters(outputs, &mut options)?;
    // The response has the id of only one image.
    if exporters.iter().filter(|it| matches!(it.destination, Destination::Image { .. })).count() > 1 {
        return Err(Error::unsupported(
            "a second output of the type image on another node",
            "give one image several names",
        ));
    }
    Ok(options.request.names)
}

fn parse_exporters(mut outputs: Vec<TransferSpec>, options: &mut Options) -> Result<Vec<Exporter>, Error> {
    if outputs.is_empty() {
        outputs.push(TransferSpec { kind: IMAGE_EXPORTER.to_owned(), attributes: None });
    }
    Exporter::parse_all(outputs, options)
}

async fn read_definition(body: &mut Body) -> Result<BTreeMap<String, String>, Error> {
    let invalid = || Error::invalid("definition", "...", "expected a JSON object of texts, of at most 1 MiB");
    let mut json = Vec::new();
    while let Some(chunk) = body.next().await {
        json.extend_from_slice(&chunk.map_err(|_| invalid())?);
        if json.len() > DEFINITION_BYTES_MAX {
            return Err(invalid());
        }
    }
    serde_json::from_slice(&json).map_err(|_| invalid())
}

impl Server {
    /// Starts a build. Dropping the receiver cancels it.
    pub async fn build(
        self: &Arc<Self>,
        build: HttpBuild,
        mut body: Body,
    ) -> Result<mpsc::Receiver<BuildRecord>, Error> {
        let HttpBuild {
            owner,
            request,
            build_id,
            session_id,
            outputs,
            frontend_options,
            entitlements,
            has_definition,
        } = build;
        let (records, receiver) = mpsc::channel(RECORDS_MAX);
        if let Some((FROM_UPLOAD, build_id)) = build_id.split_once(':') {
            return self.upload(&owner, build_id, body).await.map(|()| receiver);
        }
        let mut options = Options { request, ..Options::default() };
        let protocol = options.request.protocol;
        // Docker's clients have no parameter for entitlements.
        options.request.allows_host_network = options.request.network == "host";
        options.allow(&entitlements)?;
        options.apply(&frontend_options)?;
        let mut exporters = parse_exporters(outputs, &mut options)?;
        options.request.authorize_options()?;
        if has_definition && options.request.remote == FROM_SESSION {
            options.definition = Some(read_definition(&mut body).await?);
        }
        if owner.is_forwarded() {
            // The manager assigns them, once it has copied the image.
            exporters.iter_mut().for_each(Exporter::remove_names);
        }
        let canceled = CancellationToken::new();
        let registration = (!build_id.is_empty())
            .then(|| self.cancellations.register(&owner, &build_id, canceled.clone()))
            .transpose()?;
        let task =
            BuildTask { server: self.clone(), owner, build_id, session_id, exporters, protocol, records };
        tokio::spawn(async move {
            let result = tokio::select! {
                result = task.run(options, body) => result,
                () = canceled.cancelled() => Err(Error::Canceled),
                () = task.records.closed() => Ok(()),
            };
            drop(registration);
            if let Err(error) = result {
                task.send(BuildRecord::Failed(error)).await;
            }
        });
        Ok(receiver)
    }

    /// Cancels a build of [`Server::build`], unless it has ended.
    pub fn cancel(&self, owner: &Owner, build_id: &str) {
        if let Ok(build) = self.cancellations.get(owner, build_id) {
            build.cancel();
        }
    }

    /// Hands a context to its build, and waits until that has read it.
    async fn upload(&self, owner: &Owner, build_id: &str, body: Body) -> Result<(), Error> {
        let released = CancellationToken::new();
        let guard = released.clone().drop_guard();
        let body = body.inspect(move |_| {
            let _dropped_with_the_body = &guard;
        });
        self.uploads.offer(owner, build_id, body.boxed())?;
        released.cancelled().await;
        Ok(())
    }
}

struct BuildTask {
    server: Arc<Server>,
    owner: Owner,
    build_id: String,
    session_id: String,
    exporters: Vec<Exporter>,
    protocol: Protocol,
    records: mpsc::Sender<BuildRecord>,
}

impl BuildTask {
    async fn run(&self, options: Options, body: Body) -> Result<(), Error> {
        let names = options.request.names.clone();
        let (progress, mut statuses) = Progress::new(&self.build_id);
        let traces = async move {
            while self.protocol == Protocol::BuildKit
                && let Some(status) = statuses.recv().await
            {
                self.send(BuildRecord::Trace(BASE64_STANDARD.encode(Encoded::of(&status).0))).await;
            }
        };
        let (image, ()) = tokio::join!(self.solve_and_export(options, body, progress), traces);
        match (image?, self.protocol) {
            (Some(id), Protocol::Classic) => {
                let mut output = Output::of_image(id, &names);
                if !self.owner.is_forwarded() {
                    let warnings = self.server.builder.tag_warnings(&names);
                    output.extend(warnings.into_iter().map(|text| Output::Text(text + "\n")));
                }
                self.send_text(output).await;
            }
            (Some(id), Protocol::BuildKit) => self.send(BuildRecord::Image(id)).await,
            (None, _) => {}
        }
        Ok(())
    }

    async fn solve_and_export(
        &self,
        mut options: Options,
        body: Body,
        progress: Progress,
    ) -> Result<Option<Digest>, Error> {
        let context = self.take_context(&mut options.request.remote, body).await?;
        let session = self.server.find_session(&self.owner, &self.session_id).await?;
        let solving = self.server.solve(&self.owner, session.clone(), options, context).await?;
        let result = match self.protocol {
            Protocol::Classic => self.print(solving).await?,
            Protocol::BuildKit => solving.report(&progress).await?,
        };
        Export { server: &self.server, result: &result, session: session.as_ref(), progress: &progress }
            .run(&self.exporters)
            .await
    }

    /// Returns the context, and clears `remote` unless it is a URL.
    async fn take_context(&self, remote: &mut String, body: Body) -> Result<ContextSource, Error> {
        let archive = |body| ContextSource::Archive(Box::new(StreamReader::new(body)));
        let context = match remote.as_str() {
            FROM_SESSION => ContextSource::Session,
            FROM_UPLOAD => archive(self.server.uploads.take(&self.owner, &self.build_id).await?),
            _ => return Ok(archive(body)),
        };
        remote.clear();
        Ok(context)
    }

    async fn print(&self, RunningBuild { mut events, task }: RunningBuild) -> Result<BuildResult, Error> {
        let mut printer = TextPrinter::default();
        while let Some(event) = events.recv().await {
            self.send_text(printer.push(event)).await;
        }
        self.send_text(printer.finish()).await;
        Ok(task.await?.map_err(|error| printer.add_excerpt(error))?)
    }

    async fn send_text(&self, parts: Vec<Output>) {
        for part in parts {
            self.send(BuildRecord::Classic(part)).await;
        }
    }

    async fn send(&self, record: BuildRecord) {
        let _disconnected = self.records.send(record).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn definition_is_limited_in_size() {
        for (length, is_accepted) in [(10, true), (DEFINITION_BYTES_MAX, false)] {
            let json = serde_json::json!({"Dockerfile": "#".repeat(length)}).to_string();
            let mut body: Body = futures_util::stream::iter([Ok(Bytes::from(json))]).boxed();

            assert_eq!(read_definition(&mut body).await.is_ok(), is_accepted);
        }
    }
}
