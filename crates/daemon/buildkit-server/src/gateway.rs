//! The service `LLBBridge`, through which buildx runs the frontend of a build.

use std::sync::Arc;

use buildkit_wire::gateway::llb_bridge_server::LlbBridge;
use buildkit_wire::gateway::{
    Capability, Pong, Reference, ReturnRequest, SolveRequest, SolveResponse, SolveResult,
};
use buildkit_wire::{Empty, metadata};
use tonic::metadata::MetadataMap;
use tonic::{Request, Response, Result};

use crate::job::Job;
use crate::{Error, Owner, Server, definition};

/// The first three select the current form of results. Dependent targets and remote contexts need the rest.
const FRONTEND_CAPABILITIES: &[&str] = &[
    "return",
    "returnmap",
    "proto.refarray",
    "reference.output",
    "gateway.evaluate",
    "frontend.inputs",
    "importcaches",
    "statfile",
    "readfile",
    "gateway.solve.evaluate",
];
/// The sources let buildx look for a policy in a remote context, without which it builds none.
const LLB_CAPABILITIES: &[&str] = &[
    "exporter.multiple",
    "exporter.sourcedateepoch",
    "gc.freespacefilter",
    "constraints",
    "platform",
    "meta.description",
    "source.git",
    "source.git.fullurl",
    "source.git.httpauth",
    "source.git.keepgitdir",
    "source.git.knownsshhosts",
    "source.git.mountsshsock",
    "source.git.subdir",
    "source.http",
    "file.base",
];

pub(crate) struct GatewayService {
    pub server: Arc<Server>,
    pub owner: Owner,
}

impl GatewayService {
    async fn job(&self, headers: &MetadataMap) -> Result<Arc<Job>, Error> {
        let id = metadata::values(headers, metadata::BUILD_ID).pop().unwrap_or_default();
        self.server.jobs.wait_for(&self.owner, &id).await
    }
}

#[tonic::async_trait]
impl LlbBridge for GatewayService {
    async fn ping(&self, _request: Request<Empty>) -> Result<Response<Pong>> {
        let enabled =
            |ids: &[&str]| ids.iter().map(|id| Capability { id: (*id).to_owned(), enabled: true }).collect();
        Ok(Response::new(Pong {
            frontend_capabilities: enabled(FRONTEND_CAPABILITIES),
            llb_capabilities: enabled(LLB_CAPABILITIES),
            workers: vec![self.server.worker()],
        }))
    }

    async fn solve(&self, request: Request<SolveRequest>) -> Result<Response<SolveResponse>> {
        let id = self.job(request.metadata()).await?.solve(request.into_inner()).await?;
        let reference = Reference { definition: Some(definition::of_result(&id)), id };
        Ok(Response::new(SolveResponse { result: Some(SolveResult { reference: Some(reference) }) }))
    }

    /// BuildKit defers the execution until this call. Here, `solve` has executed everything.
    async fn evaluate(&self, _request: Request<Empty>) -> Result<Response<Empty>> {
        Ok(Response::new(Empty {}))
    }

    async fn r#return(&self, request: Request<ReturnRequest>) -> Result<Response<Empty>> {
        let job = self.job(request.metadata()).await?;
        let ReturnRequest { result, error } = request.into_inner();
        let reference =
            result.and_then(|result| result.reference).filter(|reference| !reference.id.is_empty());
        job.finish(match error {
            Some(error) => Err(Error::Client { code: error.code.into(), message: error.message }),
            None => {
                reference.map(|reference| self.server.results.get(&self.owner, &reference.id)).transpose()
            }
        });
        Ok(Response::new(Empty {}))
    }
}
