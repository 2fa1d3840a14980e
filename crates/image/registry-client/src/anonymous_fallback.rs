//! Anonymous reads after refused credentials: many registries refuse an expired token even for a public image.

use std::sync::OnceLock;

use futures_util::future::BoxFuture;
use reqwest::{Response, StatusCode};

use crate::connection::{BuildRequest, Connection};
use crate::request_error::RequestError;

/// The anonymous access to one repository, for the duration of a pull.
#[derive(Debug, Default)]
pub(crate) struct AnonymousFallback {
    /// Set by the first anonymous success. Further requests start with it, since a refused password for each layer
    /// could lock the account.
    accepted: OnceLock<Box<Connection>>,
}

impl AnonymousFallback {
    /// Sends a request, and repeats it without the credentials if they are refused.
    pub(crate) fn send<'a>(
        &'a self,
        connection: &'a Connection,
        scopes: &'a [String],
        build: &'a BuildRequest<'a>,
    ) -> BoxFuture<'a, Result<Response, RequestError>> {
        // Boxed, so that the crates of callers get no copies of its code.
        Box::pin(async move {
            if let Some(anonymous) = self.accepted.get() {
                return match anonymous.send_boxed(scopes, build).await {
                    Err(failure) if is_refusal(&failure) => connection.send_boxed(scopes, build).await,
                    result => result,
                };
            }
            let refusal = match connection.send_boxed(scopes, build).await {
                Err(failure) if is_refusal(&failure) && connection.sends_credentials() => failure,
                result => return result,
            };
            let anonymous = Box::new(connection.without_credentials());
            // Its error would mislead: registries tell strangers that a private image does not exist.
            let Ok(response) = anonymous.send_boxed(scopes, build).await else { return Err(refusal) };
            if self.accepted.set(anonymous).is_ok() {
                let registry = connection.url("");
                tracing::warn!(%registry, ?scopes, "the registry refused the credentials; reading anonymously");
            }
            Ok(response)
        })
    }
}

/// Returns `true` if the registry or its token server denied access. OAuth2 answers an expired refresh token with 400.
fn is_refusal(failure: &RequestError) -> bool {
    let RequestError::ErrorStatus(response) = failure else { return false };
    matches!(response.status, StatusCode::BAD_REQUEST | StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN)
        || matches!(response.code.as_str(), "UNAUTHORIZED" | "DENIED")
}
