//! The choice of the daemon, from flags, variables and contexts. It does no I/O.

use std::collections::BTreeMap;
use std::path::PathBuf;

use crate::context_store::{self, DEFAULT, StoredContext};
use crate::{Bundle, Certificates, DaemonHost, InvalidBundle, InvalidDaemonHost, Managers};

/// Everything that decides which daemon a command reaches.
#[derive(Default)]
pub struct Inputs {
    pub host_flag: Option<String>,
    pub context_flag: Option<String>,
    pub tls_verify_flag: bool,
    pub ca_flag: Option<PathBuf>,
    pub certificate_flag: Option<PathBuf>,
    pub key_flag: Option<PathBuf>,
    pub variables: BTreeMap<String, String>,
    pub home: PathBuf,
    /// The name from `drover context use`.
    pub selection: Option<String>,
    /// The name from `docker context use`.
    pub docker_selection: Option<String>,
    pub has_local_daemon: bool,
}

/// The daemon of a command.
#[derive(Debug)]
pub struct Endpoint {
    pub host: DaemonHost,
    /// A line for a user who may expect another daemon.
    pub notice: Option<String>,
}

/// An error in choosing the daemon.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Host(#[from] InvalidDaemonHost),
    #[error("read DROVER_CREDENTIALS")]
    Bundle(#[from] InvalidBundle),
    #[error(transparent)]
    Store(#[from] context_store::Error),
    #[error("the context or the credentials have no address: use --host")]
    NoAddress,
    #[error("DROVER_CONTEXT is empty: name a context, or unset it to use the selected one")]
    EmptyContext,
}

/// Chooses the daemon. `find` returns the context with a name.
pub fn choose(
    inputs: &Inputs,
    find: impl Fn(&str) -> Result<StoredContext, context_store::Error>,
) -> Result<Endpoint, Error> {
    let silent = |host| Endpoint { host, notice: None };
    let at = |address: &str| DaemonHost::parse(address, inputs.certificates());
    let (drover_host, docker_host) = (inputs.variable("DROVER_HOST"), inputs.variable("DOCKER_HOST"));
    let named = |name: &str| -> Result<DaemonHost, Error> {
        if name == DEFAULT {
            return Ok(at(drover_host.or(docker_host).unwrap_or(DaemonHost::DEFAULT))?);
        }
        let StoredContext { name, description: _, addresses, cluster_id, tls, identity_files: _ } =
            find(name)?;
        let hosts = parse_all(&addresses, tls.map(Certificates::Loaded))?;
        Managers::address(Some(name), cluster_id, hosts).ok_or(Error::NoAddress)
    };
    if let Some(name) = &inputs.context_flag {
        return named(name).map(silent);
    }
    let host_flag = inputs.host_flag.as_deref().filter(|host| !host.is_empty());
    // Also if it is empty: a pipeline that lacks its secret must not reach another daemon.
    if let Some(text) = inputs.variables.get("DROVER_CREDENTIALS") {
        let bundle: Bundle = text.parse()?;
        let addresses = host_flag.map_or_else(|| bundle.urls(), |host| vec![host.to_owned()]);
        let hosts = parse_all(&addresses, Some(Certificates::Loaded(bundle.tls)))?;
        return Managers::address(None, None, hosts).map(silent).ok_or(Error::NoAddress);
    }
    if let Some(address) = host_flag.or(drover_host) {
        return Ok(silent(at(address)?));
    }
    if let Some(name) = inputs.variable("DROVER_CONTEXT") {
        return named(name).map(silent);
    }
    if let Some(address) = docker_host {
        return Ok(silent(at(address)?));
    }
    let selection = inputs.selection.as_deref().unwrap_or(DEFAULT);
    if selection != DEFAULT && inputs.variables.contains_key("DROVER_CONTEXT") {
        return Err(Error::EmptyContext);
    }
    Ok(Endpoint { host: named(selection)?, notice: inputs.notice() })
}

fn parse_all(
    addresses: &[String],
    certificates: Option<Certificates>,
) -> Result<Vec<DaemonHost>, InvalidDaemonHost> {
    addresses.iter().map(|address| DaemonHost::parse(address, certificates.clone())).collect()
}

impl Inputs {
    fn variable(&self, name: &str) -> Option<&str> {
        self.variables.get(name).map(String::as_str).filter(|value| !value.is_empty())
    }

    fn certificates(&self) -> Option<Certificates> {
        let has_file = self.ca_flag.is_some() || self.certificate_flag.is_some() || self.key_flag.is_some();
        let directory =
            self.variable("DOCKER_CERT_PATH").map_or_else(|| self.home.join(".docker"), PathBuf::from);
        let file = |flag: &Option<PathBuf>, name: &str| flag.clone().unwrap_or_else(|| directory.join(name));
        (self.tls_verify_flag || has_file || self.variable("DOCKER_TLS_VERIFY").is_some()).then(|| {
            Certificates::Files {
                ca: file(&self.ca_flag, "ca.pem"),
                certificate: file(&self.certificate_flag, "cert.pem"),
                key: file(&self.key_flag, "key.pem"),
            }
        })
    }

    /// Returns the notice for a command that does not name its daemon.
    fn notice(&self) -> Option<String> {
        let own = self.selection.as_deref().unwrap_or(DEFAULT);
        let hosts =
            [self.host_flag.as_ref(), self.variables.get("DROVER_HOST"), self.variables.get("DOCKER_HOST")];
        if own != DEFAULT && hosts.into_iter().flatten().any(String::is_empty) {
            return Some(format!("Using context {own:?}, since the address of the daemon is empty"));
        }
        let docker = self.variable("DOCKER_CONTEXT").or(self.docker_selection.as_deref());
        // Docker Desktop selects its own context, which is no cluster.
        match docker.filter(|name| ![DEFAULT, own, "desktop-linux"].contains(name)) {
            Some(docker) if own == DEFAULT => Some(format!(
                "Using the local daemon, not docker's context {docker:?}; `drover context use` selects a context"
            )),
            Some(docker) => Some(format!("Using context {own:?}, not docker's context {docker:?}")),
            None if own != DEFAULT && self.has_local_daemon => {
                Some(format!("Using context {own:?}, not the local daemon"))
            }
            None => None,
        }
    }
}

#[cfg(test)]
mod tests;
