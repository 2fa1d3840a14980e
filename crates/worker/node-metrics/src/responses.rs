//! The responses of each version of a service, from the proxy.

use std::io;

use blocking_task::spawn_blocking;
use dataplane::Dataplane;
use engine_json::extension::{
    ResponseQuery, ResponseReport, ResponseSample, ServiceResponseQuery, VersionResponses,
};
use ingress::{Responses, Sample, VersionQuery};

pub(crate) async fn report(dataplane: Dataplane, query: ResponseQuery) -> io::Result<ResponseReport> {
    let convert =
        |(service, ServiceResponseQuery { versions, probes })| VersionQuery { service, versions, probes };
    let queries: Vec<_> = query.services.into_iter().map(convert).collect();
    let services = spawn_blocking(move || dataplane.responses(queries)).await.map_err(io::Error::other)??;
    let services =
        services.into_iter().map(|(id, versions)| (id, versions.into_iter().map(version).collect()));
    Ok(ResponseReport { services: services.collect() })
}

fn version(
    Responses { version, requests, errors, open_requests, samples, probes }: Responses,
) -> VersionResponses {
    let convert = |Sample { age_ms, source, is_error }| ResponseSample { age_ms, source, is_error };
    let [samples, probes] = [samples, probes].map(|all| all.into_iter().map(convert).collect());
    VersionResponses { version, requests, errors, open_requests, samples, probes }
}
