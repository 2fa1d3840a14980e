//! HTTP ports: each request is balanced on its own, whatever connection it came on.

mod affinity;
mod backend_selector;
mod client;
mod connection_pool;
mod early_expiry;
mod exchange;
mod half_close;
mod health;
mod http2;
mod idle_connections;
mod local_reply;
mod lost_backend;
mod observation;
mod request_stream;
mod response_stream;
mod route_outcome;
mod routing;
mod session;
mod stall;
mod tunnel;
mod versions;

pub(crate) use affinity::authenticates_connection;
pub(crate) use health::{Health, serve_health_port};
pub(crate) use http2::send_probe;
pub(crate) use idle_connections::close_expired;
pub(crate) use session::serve;
pub(crate) use versions::source;

use std::time::Duration;

use router::AdmittedRequest;

use crate::port::{Namespace, Port};
use crate::timeouts::limit;
use connection_pool::Scope;

/// Closes expired idle connections to backends, and those to draining ones.
pub(crate) fn trim_backends() {
    connection_pool::trim();
    http2::trim();
}

/// Closes all idle connections, of clients and to backends.
pub(crate) fn close_idle() {
    idle_connections::clear();
    close_pooled();
}

/// Closes all idle connections to backends.
pub(crate) fn close_pooled() {
    connection_pool::clear();
    http2::clear();
}

/// Closes the idle connections from a container to backends.
pub(crate) fn close_pooled_of(container: u64) {
    close_scope(Scope::Shared(Namespace::Container(container)));
}

fn close_scope(scope: Scope) {
    connection_pool::clear_scope(scope);
    http2::clear_scope(scope);
}

/// The timeouts of HTTP connections.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Timeouts {
    /// The time that a client may keep its connection without a request.
    pub(crate) idle: Duration,
    /// The time for the head of a request, from its first byte.
    pub(crate) head: Duration,
    /// The time that a request may take without a byte in either direction.
    pub(crate) stall: Duration,
    /// The same while a request with a permit waits for its client.
    pub(crate) client_stall: Duration,
    /// The time that a backend has to begin its response, from the last byte that it was sent.
    pub(crate) response: Duration,
}

impl Timeouts {
    /// Returns the timeouts of a port, with these as defaults.
    pub(crate) fn of(self, port: &Port) -> Timeouts {
        Timeouts {
            idle: port.timeouts.idle.or(self.idle),
            head: port.timeouts.header.or(self.head),
            stall: port.timeouts.stream_idle.or(self.stall),
            client_stall: port.timeouts.stream_idle.or(self.client_stall),
            response: self.response,
        }
    }

    /// Returns the timeouts of a request with a route, with these as defaults.
    pub(crate) fn of_route(self, route: Option<&AdmittedRequest<Port>>) -> Timeouts {
        let stall = route.and_then(AdmittedRequest::stream_idle_timeout).map(limit);
        Timeouts {
            stall: stall.unwrap_or(self.stall),
            client_stall: stall.unwrap_or(self.client_stall),
            response: route.and_then(AdmittedRequest::response_timeout).map_or(self.response, limit),
            ..self
        }
    }
}
