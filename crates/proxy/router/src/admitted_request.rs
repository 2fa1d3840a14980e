//! The changes of a request that its route has admitted, and of its response.

use std::sync::Arc;

use route::{Route, Scheme};

use crate::compression::{self, Gzip};
use crate::{Fields, Request, Target};

/// A request that is forwarded.
pub struct AdmittedRequest<U> {
    pub target: Arc<Target<U>>,
    accepts_gzip: bool,
    /// The task of the sticky cookie, if the client has one that is valid.
    sticky_task: Option<String>,
}

impl<U> AdmittedRequest<U> {
    pub(crate) fn new<F: Fields>(target: Arc<Target<U>>, request: &Request<'_, F>) -> AdmittedRequest<U> {
        let accepts_gzip =
            target.route.policy.compresses && !request.is_head && compression::is_accepted(request.fields);
        AdmittedRequest { target, accepts_gzip, sticky_task: None }
    }

    /// Records that the client has the cookie of this task.
    pub fn set_sticky_task(&mut self, task: &str) {
        self.sticky_task = Some(task.to_owned());
    }

    /// Keeps the response as it is, for a client that cannot receive a body of unknown length.
    pub fn disable_compression(&mut self) {
        self.accepts_gzip = false;
    }

    pub fn body_limit_bytes(&self) -> Option<u64> {
        self.route().policy.body_limit_bytes
    }

    /// Returns the prefix to remove from a request, and its target without that.
    pub fn strip_prefix(&self, target: &[u8]) -> Option<(&str, Vec<u8>)> {
        self.target.strip_prefix(target)
    }

    /// Changes the fields of a task's final response. Returns the encoder if its body has to be compressed.
    pub fn filter_response(&self, status: u16, fields: &mut impl Fields, task: &str) -> Option<Box<Gzip>> {
        let Route { scheme, path, policy, .. } = self.route();
        let is_https = *scheme == Scheme::Https;
        if let Some(seconds) = policy.hsts_seconds.filter(|_| is_https)
            && fields.first("strict-transport-security").is_none()
        {
            fields.append("Strict-Transport-Security", format!("max-age={seconds}").as_bytes());
        }
        if let Some(name) =
            policy.sticky_cookie.as_ref().filter(|_| self.sticky_task.as_deref() != Some(task))
        {
            // Browsers compare the path in its encoded form, and by whole segments.
            let is_usable =
                path.kind == route::PathKind::Segments && path.path.bytes().all(is_cookie_path_byte);
            let path = if is_usable && !path.path.is_empty() { &path.path } else { "/" };
            let secure = if is_https { "; Secure" } else { "" };
            fields.append(
                "Set-Cookie",
                format!("{name}={task}; Path={path}; HttpOnly; SameSite=Lax{secure}").as_bytes(),
            );
        }
        if !policy.compresses || !compression::is_compressible(status, fields) {
            return None;
        }
        fields.append("Vary", b"Accept-Encoding");
        self.accepts_gzip.then(|| Gzip::start(fields))
    }

    fn route(&self) -> &Route {
        &self.target.route
    }
}

fn is_cookie_path_byte(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || b"/-_.~".contains(&byte)
}
