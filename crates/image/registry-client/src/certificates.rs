//! The certificates for a host in the `certs.d` directories.
//!
//! As in Docker, `*.crt` are trusted certificates, and `NAME.cert` with `NAME.key` is a client certificate. They are
//! read for each connection, so that changes need no restart.

use std::io::ErrorKind;
use std::path::PathBuf;

use http_client::{ClientCertificate, FileError, read_certificates};
use rustls::pki_types::CertificateDer;

use crate::config::Config;

/// Reads the certificates that are trusted for `host[:port]`, beside those of the system.
pub(crate) fn trusted(host: &str, config: &Config) -> Result<Vec<CertificateDer<'static>>, FileError> {
    let mut certificates = Vec::new();
    for path in config.extra_roots.iter().chain(&files(host, "crt", config)?) {
        certificates.extend(read_certificates(path)?);
    }
    Ok(certificates)
}

/// Reads the client certificates for `host[:port]`.
pub(crate) fn of_client(host: &str, config: &Config) -> Result<Vec<ClientCertificate>, FileError> {
    let paths = files(host, "cert", config)?;
    let read = |path: &PathBuf| {
        let key = path.with_extension("key");
        if !key.exists() {
            let reason = "its key is missing; a client certificate NAME.cert needs NAME.key, and a CA certificate \
                          has to end in .crt";
            return Err(FileError::invalid(path, reason));
        }
        ClientCertificate::read(path, &key)
    };
    paths.iter().map(read).collect()
}

/// Returns the sorted files of a host that have an extension. Most hosts have no directory.
fn files(host: &str, extension: &str, config: &Config) -> Result<Vec<PathBuf>, FileError> {
    let mut files = Vec::new();
    for directory in config.certificate_directories.iter().map(|directory| directory.join(host)) {
        let failed = |source| FileError { path: directory.clone(), source };
        let entries = match std::fs::read_dir(&directory) {
            Err(error) if error.kind() == ErrorKind::NotFound => continue,
            entries => entries.map_err(failed)?,
        };
        for entry in entries {
            files.push(entry.map_err(failed)?.path());
        }
    }
    files.retain(|path| path.extension().is_some_and(|found| found == extension));
    files.sort();
    Ok(files)
}
