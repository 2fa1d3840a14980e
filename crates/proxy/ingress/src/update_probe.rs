//! The probes of an update: requests to each version of a service, which give evidence without visitors.

use std::sync::Arc;

use http::uri::{Authority, PathAndQuery};
use load_balancer::PoolMember;
use route::Scheme;
use serde::{Deserialize, Serialize};
use tokio::sync::{Semaphore, SemaphorePermit};

use crate::port::Port;
use crate::ports::Ports;
use crate::routes::Routes;

/// The limits of one query.
const PATHS_MAX: usize = 16;
const VERSIONS_MAX: usize = 4;
/// The limit of probes in flight; further ones are not sent.
static IN_FLIGHT: Semaphore = Semaphore::const_new(1024);

/// A query for the responses of one service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct VersionQuery {
    /// The id of the service.
    pub service: String,
    pub versions: Vec<u32>,
    /// The paths that are requested once from each of these versions.
    pub probes: Vec<String>,
}

/// One `GET` to one backend.
pub(crate) struct Probe {
    pub(crate) target: ProbeTarget,
    pub(crate) member: Arc<PoolMember>,
    pub(crate) path: PathAndQuery,
    pub(crate) permit: SemaphorePermit<'static>,
}

/// The route or HTTP port whose clients a probe stands for.
#[derive(Clone)]
pub(crate) struct ProbeTarget {
    pub(crate) port: Arc<Port>,
    pub(crate) scheme: Scheme,
    pub(crate) host: Authority,
}

/// Returns the probes of a query. Invalid paths and versions without a backend get none.
pub(crate) fn probes(query: &VersionQuery, routes: &Routes, ports: &Ports) -> Vec<Probe> {
    let mut probes = Vec::new();
    let paths = query.probes.iter().take(PATHS_MAX).filter(|path| path.starts_with('/'));
    for path in paths.filter_map(|path| path.parse::<PathAndQuery>().ok()) {
        let Some(target) = target(&query.service, path.path(), routes, ports) else { continue };
        probes.extend(query.versions.iter().take(VERSIONS_MAX).filter_map(|version| {
            let member = target.port.upstream.member_of_version(*version)?;
            let permit = IN_FLIGHT.try_acquire().ok()?;
            Some(Probe { target: target.clone(), member, path: path.clone(), permit })
        }));
    }
    probes
}

fn target(service: &str, path: &str, routes: &Routes, ports: &Ports) -> Option<ProbeTarget> {
    let Some((route, port)) = routes.route_for_probe(service, path) else {
        let host = Authority::from_static("localhost");
        return Some(ProbeTarget { port: ports.http_port_of(service)?, scheme: Scheme::Http, host });
    };
    let host = route.host.as_str().replace("*.", "www.").replace('*', "localhost").parse().ok()?;
    Some(ProbeTarget { port, scheme: route.scheme, host })
}
