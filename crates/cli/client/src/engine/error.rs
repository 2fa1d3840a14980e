//! Errors of requests to the daemon.

use engine_json::DecodeError;
use http::StatusCode;

use crate::DaemonHost;
use crate::managers::NoManager;
use crate::tls::OtherCa;

/// An error of a request to the daemon.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The connection to the daemon failed.
    #[error("{}", unreachable_text(host, cause))]
    Unreachable { host: DaemonHost, cause: std::io::Error },
    /// The daemon responded with an error.
    #[error("Error response from daemon: {message}")]
    ErrorResponse { status: StatusCode, message: String },
    /// The response cannot be decoded.
    #[error("cannot decode the daemon's response: {0}")]
    InvalidResponse(DecodeError),
    /// The request is not valid.
    #[error("cannot create the request: {0}")]
    Request(String),
    /// The connection failed during the request.
    #[error("error during connect: {0}")]
    Connection(String),
    /// The response stream is malformed or incomplete.
    #[error("cannot read the daemon's output: {0}")]
    Stream(String),
    /// A long operation has failed after the start of its response.
    #[error("Error response from daemon: {0}")]
    Operation(String),
}

impl Error {
    /// Returns `true` if the daemon responded with 403 Forbidden.
    pub fn is_forbidden(&self) -> bool {
        matches!(self, Self::ErrorResponse { status: StatusCode::FORBIDDEN, .. })
    }

    /// Returns `true` if the daemon responded with 404 Not Found.
    pub fn is_not_found(&self) -> bool {
        matches!(self, Self::ErrorResponse { status: StatusCode::NOT_FOUND, .. })
    }
}

fn unreachable_text(host: &DaemonHost, cause: &std::io::Error) -> String {
    if cause.get_ref().is_some_and(|cause| cause.is::<NoManager>()) {
        return cause.to_string();
    }
    // ssh or the remote client has printed the reason.
    let is_ssh = matches!(host.current(), DaemonHost::Ssh(_));
    if is_ssh || cause.get_ref().is_some_and(|cause| cause.is::<OtherCa>()) {
        return format!("Cannot connect to the Drover daemon at {host}: {cause}");
    }
    match cause.kind() {
        std::io::ErrorKind::PermissionDenied => format!(
            "permission denied while trying to connect to the Drover daemon at {host}: run the command as root or as a member of the socket's group"
        ),
        std::io::ErrorKind::NotFound | std::io::ErrorKind::ConnectionRefused => {
            format!("Cannot connect to the Drover daemon at {host}. Is the daemon running?")
        }
        _ => format!("Cannot connect to the Drover daemon at {host}. Is the daemon running? ({cause})"),
    }
}

impl From<hyper::Error> for Error {
    fn from(error: hyper::Error) -> Self {
        match std::error::Error::source(&error).filter(|_| error.is_user()) {
            // The input of a streamed body has failed.
            Some(cause) => Self::Request(format::error_chain(cause)),
            None => Self::Connection(error.to_string()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failure_of_ssh_does_not_suggest_a_stopped_daemon() {
        let text = unreachable_text(&"ssh://m1".parse().unwrap(), &std::io::Error::other("refused"));

        assert_eq!(text, "Cannot connect to the Drover daemon at ssh://m1: refused");
    }

    #[test]
    fn certificate_of_another_ca_suggests_new_credentials() {
        use rustls::CertificateError::{BadSignature, Expired, UnknownIssuer};
        let host = DaemonHost::Tcp("m1:2376".into());

        for (reason, is_other_ca) in [(BadSignature, true), (UnknownIssuer, true), (Expired, false)] {
            let cause = std::io::Error::other(rustls::Error::InvalidCertificate(reason));

            let text = unreachable_text(&host, &crate::tls::explain_handshake(cause));

            assert_eq!(text.ends_with("`drover user renew`"), is_other_ca, "{text}");
        }
    }
}
