//! The decisions of the ingress proxy for ports 80 and 443.
//!
//! * [`Router::select`] finds the [`Target`]s of a request by its host and path.
//! * [`Target::admit`] passes a request through the middlewares of the route. The result is a [`Reply`] of
//!   the proxy, or an [`AdmittedRequest`], whose response is filtered.
//! * [`Certificates`] has the TLS configuration of each host, and the responses to ACME challenges.
//! * [`forwarded`] finds the client and the scheme of requests from trusted proxies.
//!
//! It opens no sockets and moves no bodies: that is done by the crate `ingress`, for HTTP/1 and HTTP/2 alike.

mod admitted_request;
mod apr1;
mod basic_auth;
mod certificates;
mod compression;
mod condition;
pub mod forwarded;
mod host;
mod message;
mod middleware;
mod path;
mod percent;
mod rate_limit;
mod readings;
mod reply;
mod router;
mod target;

pub use admitted_request::AdmittedRequest;
pub use certificates::{Certificates, HostCertificate, Pem};
pub use compression::Gzip;
pub use message::{Client, FieldList, Fields, Http2Head, Request, RequestHead};
pub use middleware::forward_auth::{AuthError, AuthTransport};
pub use reply::Reply;
pub use router::{Router, Targets};
pub use target::Target;
