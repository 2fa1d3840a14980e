//! A build of `Control.Solve`, from its request to its exports.
//!
//! A request either names the frontend, or stays open while the client runs the frontend through `LLBBridge` and returns one
//! of the results.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use builder::{BuildResult, ContextSource, NamedContext};
use buildkit_wire::control::SolveRequest;
use buildkit_wire::{DOCKERFILE_FRONTEND, gateway};
use image::Digest;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use crate::caller::{Caller, OpenRecord};
use crate::export::Export;
use crate::exporter::Exporter;
use crate::options::{Options, TransferSpec};
use crate::progress::Progress;
use crate::rendezvous::Registration;
use crate::{Error, Owner, Server, definition};

/// What the client returns: the result to export, if there is one.
type Returned = Result<Option<BuildResult>, Error>;

pub(crate) struct Job {
    server: Arc<Server>,
    caller: Caller,
    id: String,
    session_id: String,
    /// Whether the client offers to evaluate a source policy.
    offers_policy: bool,
    /// What `Control.Solve` has said, for each run of the frontend.
    options: Options,
    exporters: Vec<Exporter>,
    /// The stream of `Control.Status` ends when this is dropped.
    progress: Progress,
    /// Other builds of the owner may use these until this one has ended.
    results: Mutex<Vec<Registration<BuildResult>>>,
    /// Opened by the first use of the builder: clients start empty builds to learn the capabilities.
    audit_record: Mutex<Option<OpenRecord>>,
    returned: mpsc::Sender<Returned>,
    ended: CancellationToken,
}

impl Job {
    /// Runs a build, and returns the responses of its exporters. Dropping the future cancels it.
    pub async fn run(
        server: Arc<Server>,
        caller: Caller,
        request: SolveRequest,
    ) -> Result<BTreeMap<String, String>, Error> {
        let (progress, statuses) = Progress::new(&request.build_id);
        // A short build may end before the client asks for its progress.
        server.statuses.offer(&caller.owner, &request.build_id, statuses)?;
        let (mut options, exporters) = parse_request(&request)?;
        options.request.restriction.clone_from(&caller.restriction);
        options.warnings.extend(caller.warning.clone());
        let (returned, mut returns) = mpsc::channel(1);
        let job = Arc::new(Self {
            server,
            caller,
            id: request.build_id,
            session_id: request.session_id,
            offers_policy: !request.source_policy_session.is_empty(),
            options,
            exporters,
            progress,
            results: Mutex::default(),
            audit_record: Mutex::default(),
            returned,
            ended: CancellationToken::new(),
        });
        let _end = job.ended.clone().drop_guard();
        let _registration = job.server.jobs.register(job.owner(), &job.id, job.clone())?;
        let SolveRequest { definition, frontend, frontend_options, frontend_inputs, .. } = request;
        let result = if frontend.is_empty() && definition.is_none() {
            returns.recv().await.unwrap_or(Err(Error::Canceled))
        } else {
            let request = gateway::SolveRequest {
                definition,
                frontend,
                frontend_options,
                frontend_inputs,
                cache_imports: Vec::new(),
            };
            job.run_frontend(request).await.map(Some)
        };
        let image = job.export(result).await;
        if let Some(record) = job.audit_record.lock().unwrap_or_else(PoisonError::into_inner).as_mut() {
            record.end(image.as_ref().err());
        }
        Ok(image?.map(|id| job.describe_image(id)).unwrap_or_default())
    }

    /// Runs the frontend for `LLBBridge.Solve`, and returns the id of the result.
    pub async fn solve(&self, request: gateway::SolveRequest) -> Result<String, Error> {
        // buildx looks for a policy in each context with a URL. It gets a reference without files, which cannot be exported.
        if request.definition.as_ref().is_some_and(definition::is_remote_source) {
            self.progress
                .warn("source policies and bake files in a remote context are not read".to_owned())
                .await;
            return Ok("remote source".to_owned());
        }
        let result =
            self.ended.run_until_cancelled(self.run_frontend(request)).await.ok_or(Error::Canceled)??;
        let mut results = self.results.lock().unwrap_or_else(PoisonError::into_inner);
        let id = format!("{}/{}", self.id, results.len());
        results.push(self.server.results.register(self.owner(), &id, result)?);
        Ok(id)
    }

    /// Ends the client's part of the build. Only the first call counts.
    pub fn finish(&self, returned: Returned) {
        let _repeated = self.returned.try_send(returned);
    }

    async fn run_frontend(&self, request: gateway::SolveRequest) -> Result<BuildResult, Error> {
        self.open_audit_record();
        let options = self.frontend_options(request)?;
        let session = self.server.find_session(self.owner(), &self.session_id).await?;
        let solving = self.server.solve(self.owner(), session, options, ContextSource::Session).await?;
        solving.report(&self.progress).await
    }

    fn frontend_options(&self, request: gateway::SolveRequest) -> Result<Options, Error> {
        let gateway::SolveRequest { definition, frontend, frontend_options, cache_imports, frontend_inputs } =
            request;
        let llb =
            || Error::needs_buildkit("an LLB definition, as for a URL in --file or a git URL with a query,");
        if definition.is_some()
            || frontend_inputs.values().any(|input| definition::result_id(input).is_none())
        {
            return Err(llb());
        }
        if frontend != DOCKERFILE_FRONTEND {
            return Err(Error::needs_buildkit(format!("the frontend {frontend:?}")));
        }
        let mut options = self.options.clone();
        options.apply(&frontend_options)?;
        if self.offers_policy {
            options.decline_policy()?;
        }
        options.import_cache(cache_imports.into_iter().map(TransferSpec::from))?;
        for (name, key) in std::mem::take(&mut options.inputs) {
            let id = frontend_inputs.get(&key).and_then(definition::result_id);
            let id = id.ok_or_else(|| Error::invalid("a context", &key, "the request has no such input"))?;
            options
                .request
                .contexts
                .insert(name, NamedContext::Result(self.server.results.get(self.owner(), &id)?));
        }
        Ok(options)
    }

    async fn export(&self, returned: Returned) -> Result<Option<Digest>, Error> {
        let Some(result) = returned? else { return Ok(None) };
        self.open_audit_record();
        // The result may be that of another build, which had other names.
        self.options.request.authorize_options()?;
        let session = self.server.find_session(self.owner(), &self.session_id).await?;
        let export = Export {
            server: &self.server,
            result: &result,
            session: session.as_ref(),
            progress: &self.progress,
        };
        export.run(&self.exporters).await
    }

    /// Returns what clients write for `--quiet`, `--iidfile` and `--metadata-file`.
    fn describe_image(&self, id: Digest) -> BTreeMap<String, String> {
        let names: Vec<String> = self.options.request.names.iter().map(ToString::to_string).collect();
        let fields = [
            ("containerimage.digest", id.to_string()),
            ("containerimage.config.digest", id.to_string()),
            ("image.name", names.join(",")),
        ];
        fields
            .into_iter()
            .filter(|(_, value)| !value.is_empty())
            .map(|(key, value)| (key.to_owned(), value))
            .collect()
    }

    fn open_audit_record(&self) {
        self.audit_record.lock().unwrap_or_else(PoisonError::into_inner).get_or_insert_with(|| {
            let names: Vec<String> = self.options.request.names.iter().map(|name| name.familiar()).collect();
            self.caller.record("image build", names.join(" "))
        });
    }

    fn owner(&self) -> &Owner {
        &self.caller.owner
    }
}

/// Reads the parts of a request that do not belong to the frontend.
fn parse_request(request: &SolveRequest) -> Result<(Options, Vec<Exporter>), Error> {
    if request.source_policy.is_some() {
        return Err(Error::needs_buildkit("a source policy"));
    }
    let mut options = Options::default();
    options.allow(&request.entitlements)?;
    let cache = request.cache.clone().unwrap_or_default();
    if let Some(export) = cache.exports.iter().find(|export| export.kind != "inline") {
        return Err(Error::unsupported(
            format!("--cache-to of the type {:?}", export.kind),
            "push the image, and name it in --cache-from",
        ));
    }
    options.import_cache(cache.imports.into_iter().map(TransferSpec::from))?;
    let mut outputs: Vec<TransferSpec> = request.exporters.iter().cloned().map(TransferSpec::from).collect();
    if outputs.is_empty() && !request.exporter.is_empty() {
        outputs.push(TransferSpec {
            kind: request.exporter.clone(),
            attributes: Some(request.exporter_attributes.clone()),
        });
    }
    let exporters = Exporter::parse_all(outputs, &mut options)?;
    Ok((options, exporters))
}
