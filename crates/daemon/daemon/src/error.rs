//! Errors at the start of the daemon. Those of requests are [`docker_api::ApiError`].

use std::io;
use std::path::{Path, PathBuf};

use rustls::pki_types::pem;

/// The reason why the daemon cannot listen on a socket.
#[derive(Debug, thiserror::Error)]
pub enum ListenError {
    #[error("{action} {path}")]
    File { action: &'static str, path: PathBuf, source: io::Error },
    #[error(
        "another daemon serves {0}, or will: stop it, or give this one its own --listen; if it is gone for good, \
         remove {0}"
    )]
    InUse(PathBuf),
    #[error("use a socket of systemd's: the API needs ListenStream=")]
    NotStream(#[source] io::Error),
    #[error("listen on localhost:{port}; stop the other program, or choose another --registry-port")]
    RegistryPort { port: u16, source: io::Error },
    #[error(transparent)]
    Socket(#[from] io::Error),
    #[error(transparent)]
    Tls(#[from] TlsError),
}

impl ListenError {
    pub(crate) fn file(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Self {
        move |source| Self::File { action, path: path.to_owned(), source }
    }
}

/// The reason why the certificates of the operator cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    #[error("read {setting} {path}")]
    Certificates { setting: &'static str, path: PathBuf, source: pem::Error },
    #[error("{setting} {path} has no certificate in PEM format")]
    NoCertificate { setting: &'static str, path: PathBuf },
    #[error("tlscacert {path} has no valid certificate")]
    ClientCa { path: PathBuf, source: rustls::server::VerifierBuilderError },
    #[error("read tlskey {path}, which must be a PEM key without a passphrase")]
    Key { path: PathBuf, source: pem::Error },
    #[error("tlscert {certificate} cannot be used with tlskey {key}")]
    Mismatch { certificate: PathBuf, key: PathBuf, source: rustls::Error },
}

/// The reason why the registry of this host is not available.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RegistryError {
    #[error("open its tags")]
    Tags(#[from] registry_server::TagsError),
    #[error("open its blobs")]
    Blobs(#[from] registry_server::BlobError),
    #[error(transparent)]
    Listen(#[from] ListenError),
}
