//! Recognition of `docker stack deploy`, whose requests do not say that they belong together.
//!
//! On one connection, that client lists the networks of the stack, then its services, and writes each service of its
//! files once. Afterwards it disconnects, or inspects the services to wait for them. Other commands, and tools that show
//! a stack, do not send both lists in this order.
//!
//! Its files need not have all services. It was interrupted if it disconnects between the lookup of an image and the
//! response to the write of that service, which is nearly all of its time.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use axum::extract::Request;
use control::{Control, StackWrites, WriteProgress};
use http::{Method, StatusCode};
use model::{STACK_LABEL, ServiceSpec};

use crate::backend::Backend;
use crate::request::Query;

/// A request that may belong to a deployment.
#[derive(Debug)]
pub(crate) enum Step {
    ListNetworks { stack: String },
    ListServices { stack: String },
    ResolveImage,
    WriteService,
    InspectService,
}

impl Step {
    /// Classifies a request whose path has no version.
    pub fn of(request: &Request) -> Option<Self> {
        let stack = || {
            let filters = Query::from_uri(request.uri()).ok()?.filters(&["label"]).ok()?;
            let [label] = filters.values("label") else { return None };
            Some(label.strip_prefix(STACK_LABEL)?.strip_prefix('=')?.to_owned())
        };
        match (request.method(), request.uri().path()) {
            (&Method::GET, "/networks") => Some(Self::ListNetworks { stack: stack()? }),
            (&Method::GET, "/services") => Some(Self::ListServices { stack: stack()? }),
            (&Method::GET, path) if path.starts_with("/services/") => Some(Self::InspectService),
            (&Method::POST, path) if path.starts_with("/services/") => Some(Self::WriteService),
            (&Method::GET, path) if path.starts_with("/distribution/") => Some(Self::ResolveImage),
            _ => None,
        }
    }
}

/// The deployment of one connection, if it has one.
#[derive(Clone, Default)]
pub(crate) struct StackDeploy(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    /// The stack whose networks the last step has listed.
    listed_stack: Option<String>,
    writes: Option<StackWrites>,
    /// Set from the first request for a service until the response to its write.
    is_writing: bool,
    last_step_at: Option<Instant>,
}

impl State {
    fn begin(&mut self, step: &Step) {
        self.is_writing = matches!(step, Step::ResolveImage | Step::WriteService);
    }

    /// Returns the deployment that the end of the connection ends. A write that is still in progress remains part of it.
    fn close(&self) -> Option<(StackWrites, WriteProgress)> {
        Some((
            self.writes.clone()?,
            if self.is_writing { WriteProgress::Failed } else { WriteProgress::Ended },
        ))
    }

    /// Returns the deployment that an answered request has advanced or ended.
    fn advance(&mut self, step: Step, status: StatusCode) -> Option<(StackWrites, WriteProgress)> {
        let (listed_stack, writes) = (self.listed_stack.take(), self.writes.take());
        match step {
            Step::ResolveImage => {
                self.writes = writes;
                return None;
            }
            Step::WriteService if status.is_success() => {
                self.writes.clone_from(&writes);
                return Some((writes?, WriteProgress::Continues));
            }
            Step::WriteService => return Some((writes?, WriteProgress::Failed)),
            Step::ListNetworks { stack } => self.listed_stack = Some(stack),
            Step::ListServices { stack } => {
                self.writes = listed_stack.filter(|listed| *listed == stack).map(StackWrites::new);
            }
            Step::InspectService => {}
        }
        Some((writes?, WriteProgress::Ended))
    }
}

impl StackDeploy {
    /// Returns `true` if the writes of this connection belong to a deployment.
    pub fn is_active(&self) -> bool {
        self.lock().writes.is_some()
    }

    /// Returns the operations with which a spec is written.
    pub fn control_for(&self, control: Control, spec: &ServiceSpec) -> Control {
        self.lock().writes.as_mut().and_then(|writes| writes.add(&control, spec)).unwrap_or(control)
    }

    /// Follows a request before it is handled.
    pub fn begin(&self, step: &Step) {
        self.lock().begin(step);
    }

    /// Follows a request before its response is sent.
    pub async fn advance(&self, step: Step, status: StatusCode, backend: &dyn Backend) {
        let advanced = self.lock().advance(step, status);
        if let Some((writes, progress)) = advanced {
            Box::pin(end_client_waits(backend, writes, progress)).await;
            self.lock().is_writing = false;
        }
    }

    /// Ends the deployment of a connection that was closed.
    pub async fn end(&self, backend: &dyn Backend) {
        let closed = self.lock().close();
        if let Some((writes, progress)) = closed {
            Box::pin(end_client_waits(backend, writes, progress)).await;
        }
    }

    /// Returns the state, without a deployment whose holds have expired.
    fn lock(&self) -> MutexGuard<'_, State> {
        let mut state = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if state.last_step_at.replace(Instant::now()).is_some_and(|at| at.elapsed() > StackWrites::TIMEOUT) {
            (state.listed_stack, state.writes) = (None, None);
        }
        state
    }
}

async fn end_client_waits(backend: &dyn Backend, writes: StackWrites, progress: WriteProgress) {
    let Some(control) = backend.control() else { return };
    if let Err(error) = control.end_client_waits(&writes, progress).await {
        tracing::warn!(%error, "updates of `docker stack deploy` may wait until their timeout");
    }
}

#[cfg(test)]
mod tests {
    use WriteProgress::{Continues, Ended, Failed};

    use super::*;

    #[test]
    fn client_that_disconnects_before_the_response_to_a_write_was_interrupted() {
        let mut state = State { writes: Some(StackWrites::new("a".into())), ..State::default() };
        assert_eq!(state.close().unwrap().1, Ended);

        state.begin(&Step::ResolveImage);
        assert!(state.advance(Step::ResolveImage, StatusCode::NOT_FOUND).is_none());
        assert_eq!(state.close().unwrap().1, Failed);

        state.begin(&Step::WriteService);
        assert_eq!(state.close().unwrap().1, Failed);

        state.begin(&Step::InspectService);
        assert_eq!(state.close().unwrap().1, Ended);
    }

    #[test]
    fn only_writes_after_both_lists_of_a_stack_are_a_deployment() {
        for (requests, expected) in [
            ("networks=a secrets=a services=a write write inspect write", &[Continues, Continues, Ended][..]),
            ("services=a networks=a services=a write refused write", &[Continues, Failed][..]),
            ("networks=a services=a write networks=a services=a write", &[Continues, Ended, Continues][..]),
            ("inspect write", &[][..]),
            ("services=a write", &[][..]),
            ("services=a networks=a write", &[][..]),
            ("networks=a services=b write", &[][..]),
        ] {
            let mut state = State::default();

            let progress = requests.split(' ').filter_map(|word| {
                let request = match word.split_once('=') {
                    Some((kind, stack)) => http::Request::get(format!(
                        "/{kind}?filters=%7B%22label%22:%5B%22{STACK_LABEL}%3D{stack}%22%5D%7D"
                    )),
                    None if word == "inspect" => http::Request::get("/services/web"),
                    None => http::Request::post("/services/web/update"),
                };
                let status = if word == "refused" { StatusCode::BAD_REQUEST } else { StatusCode::OK };
                Some(state.advance(Step::of(&request.body(axum::body::Body::empty()).unwrap())?, status)?.1)
            });

            assert_eq!(progress.collect::<Vec<_>>(), expected, "{requests}");
        }
    }
}
