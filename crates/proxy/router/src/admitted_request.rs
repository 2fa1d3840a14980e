//! A request that its route has admitted, and the changes of its response.

use std::sync::Arc;
use std::time::Duration;

use route::Route;

use crate::compression::{self, Gzip};
use crate::middleware::Effects;
use crate::{Fields, Reply, Target};

/// A request that is forwarded.
pub struct AdmittedRequest<U> {
    pub target: Arc<Target<U>>,
    /// The hashes of the authority and the target that the client has sent.
    pub url_hashes: [u32; 2],
    effects: Effects,
    /// The task of the sticky cookie, if the client has one that is valid.
    sticky_task: Option<String>,
}

impl<U> AdmittedRequest<U> {
    pub(crate) fn new(target: Arc<Target<U>>, effects: Effects) -> AdmittedRequest<U> {
        AdmittedRequest { target, url_hashes: [0; 2], effects, sticky_task: None }
    }

    /// Records that the client has the cookie of this task.
    pub fn set_sticky_task(&mut self, task: &str) {
        self.sticky_task = Some(task.to_owned());
    }

    /// Keeps the response as it is, for a client that cannot receive a body of unknown length.
    pub fn disable_compression(&mut self) {
        self.effects.accepts_gzip = false;
    }

    /// Returns `true` if the client has used TLS, possibly up to a trusted proxy.
    pub fn is_https(&self) -> bool {
        self.effects.is_https
    }

    pub fn body_limit_bytes(&self) -> Option<u64> {
        self.route().policy.body_limit_bytes()
    }

    /// Returns the time that a replica has to begin its response.
    pub fn response_timeout(&self) -> Option<Duration> {
        Some(self.effects.response_timeout).filter(|timeout| !timeout.is_zero())
    }

    /// Returns the time that the request may be without a byte in either direction; zero for no limit.
    pub fn stream_idle_timeout(&self) -> Option<Duration> {
        self.effects.stream_idle_timeout
    }

    /// Changes the fields of a reply that the client gets instead of a task's response.
    pub fn filter_reply(&self, reply: &mut Reply) {
        self.effects.filter_response(&self.route().policy.middlewares, &mut reply.fields);
    }

    /// Changes the fields of a task's final response. Returns the encoder if its body has to be compressed.
    pub fn filter_response(&self, status: u16, fields: &mut impl Fields, task: &str) -> Option<Box<Gzip>> {
        let Route { path, policy, .. } = self.route();
        self.effects.filter_response(&policy.middlewares, fields);
        if let Some(name) =
            policy.sticky_cookie.as_ref().filter(|_| self.sticky_task.as_deref() != Some(task))
        {
            // Browsers compare the path in its encoded form, and by whole segments.
            let is_usable =
                path.kind == route::PathKind::Segments && path.path.bytes().all(is_cookie_path_byte);
            let path = if is_usable && !path.path.is_empty() { &path.path } else { "/" };
            let secure = if self.effects.is_https { "; Secure" } else { "" };
            fields.append(
                "Set-Cookie",
                format!("{name}={task}; Path={path}; HttpOnly; SameSite=Lax{secure}").as_bytes(),
            );
        }
        if !self.effects.compresses || !compression::is_compressible(status, fields) {
            return None;
        }
        fields.append("Vary", b"Accept-Encoding");
        self.effects.accepts_gzip.then(|| Gzip::start(fields))
    }

    fn route(&self) -> &Route {
        &self.target.route
    }
}

fn is_cookie_path_byte(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || b"/-_.~".contains(&byte)
}
