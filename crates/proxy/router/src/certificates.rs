//! The certificates of all hosts, and the responses to ACME challenges. They are in memory only.

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

use imbl::HashMap;
use rustls::ServerConfig;
use rustls::crypto::ring::{Ticketer, cipher_suite, default_provider};
use rustls::server::{ClientHello, NoServerSessionStorage, ProducesTickets};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use serde::{Deserialize, Serialize};
use server_certificate::{ServerCertificate, generate};

use crate::{Reply, Request};

/// The protocol of the TLS-ALPN-01 challenge (RFC 8737).
const CHALLENGE_PROTOCOL: &[u8] = b"acme-tls/1";
/// The path of the HTTP-01 challenge (RFC 8555 §8.3), before its token.
const CHALLENGE_PATH: &[u8] = b"/.well-known/acme-challenge/";

/// Encrypts the tickets with which clients resume their sessions with this process. Its key changes every six hours.
static TICKETER: LazyLock<Option<Arc<dyn ProducesTickets>>> = LazyLock::new(|| Ticketer::new().ok());
static DEFAULT: LazyLock<Option<Arc<ServerConfig>>> =
    LazyLock::new(|| generate::default_certificate().ok().map(|key| Arc::new(server_config(key))));

/// A certificate chain and its key, which are never printed.
#[derive(Clone, PartialEq, Eq, Hash, Serialize, Deserialize, derive_more::Debug)]
#[debug("Pem")]
pub struct Pem(pub String);

/// What a node has for a host. It is also sent to the proxy's process as JSON, so that the serialized names must stay.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HostCertificate {
    pub pem: Option<Pem>,
    /// The response to the challenge of an order that is in progress: its token, a dot, and the account's thumbprint.
    pub key_authorization: Option<String>,
}

/// The maps are persistent, so that a change copies no other host.
#[derive(Clone, Default)]
pub struct Certificates {
    /// By the pattern of the host.
    hosts: HashMap<String, Arc<Parsed>>,
    /// The same by their source, since reading a key is slow, with the number of their hosts.
    parsed: HashMap<Arc<Pem>, (Arc<Parsed>, usize)>,
    key_authorizations: HashMap<String, String>,
}

struct Parsed {
    pem: Arc<Pem>,
    config: Arc<ServerConfig>,
}

impl Certificates {
    /// Returns a copy in which these hosts are replaced. An empty [`HostCertificate`] removes its host.
    pub fn with_hosts(&self, hosts: BTreeMap<String, HostCertificate>) -> Certificates {
        let mut next = self.clone();
        for (host, HostCertificate { pem, key_authorization }) in hosts {
            match key_authorization {
                Some(response) => next.key_authorizations.insert(host.clone(), response),
                None => next.key_authorizations.remove(&host),
            };
            let previous = match pem.and_then(|pem| next.acquire(&host, pem)) {
                Some(parsed) => next.hosts.insert(host, parsed),
                None => next.hosts.remove(&host),
            };
            previous.into_iter().for_each(|previous| next.release(&previous));
        }
        next
    }

    fn acquire(&mut self, host: &str, pem: Pem) -> Option<Arc<Parsed>> {
        if let Some((parsed, hosts)) = self.parsed.get_mut(&pem) {
            *hosts += 1;
            return Some(parsed.clone());
        }
        let read = ServerCertificate::from_pem([pem.0.as_bytes()])
            .inspect_err(|error| tracing::warn!(host, %error, "cannot use the certificate of a route"))
            .ok()?;
        let parsed = Arc::new(Parsed { pem: Arc::new(pem), config: Arc::new(server_config(read.key)) });
        self.parsed.insert(parsed.pem.clone(), (parsed.clone(), 1));
        Some(parsed)
    }

    fn release(&mut self, parsed: &Parsed) {
        let Some((_, hosts)) = self.parsed.get_mut(&*parsed.pem) else { return };
        *hosts -= 1;
        if *hosts == 0 {
            self.parsed.remove(&*parsed.pem);
        }
    }

    /// Returns the configuration for a client: that of its host, of the wildcard, or with the default certificate.
    pub fn select(&self, server_name: &str) -> Option<Arc<ServerConfig>> {
        let wildcard = || self.hosts.get(&format!("*.{}", server_name.split_once('.')?.1));
        let found =
            self.hosts.get(server_name).or_else(wildcard).or_else(|| self.hosts.get(route::Host::ANY));
        found.map(|parsed| &parsed.config).or_else(|| DEFAULT.as_ref()).cloned()
    }

    /// Returns the configuration that answers a TLS-ALPN-01 challenge, if the client asks for one that is in progress.
    pub fn answer_tls_challenge(&self, hello: &ClientHello<'_>) -> Option<Arc<ServerConfig>> {
        let host = hello
            .server_name()
            .filter(|_| hello.alpn().is_some_and(|offered| offered.eq([CHALLENGE_PROTOCOL])))?;
        let mut config =
            server_config(generate::challenge_certificate(host, self.key_authorizations.get(host)?).ok()?);
        config.alpn_protocols = vec![CHALLENGE_PROTOCOL.to_vec()];
        config.send_tls13_tickets = 0;
        Some(Arc::new(config))
    }

    /// Returns the reply to an HTTP-01 challenge that is in progress. Other tokens are routed like any path.
    pub fn answer_http_challenge<F>(&self, request: &Request<'_, F>) -> Option<Reply> {
        let token = request.target.strip_prefix(CHALLENGE_PATH)?;
        let response =
            self.key_authorizations.get(&String::from_utf8_lossy(request.host()).to_ascii_lowercase())?;
        response.as_bytes().strip_prefix(token)?.starts_with(b".").then(|| Reply::new(200, response))
    }
}

/// Returns a configuration with TLS 1.2 and 1.3, and only cipher suites with forward secrecy and AEAD.
fn server_config(key: Arc<CertifiedKey>) -> ServerConfig {
    let mut provider = default_provider();
    // The suite with the cheapest handshake is preferred; that of AES-256 needs SHA-384.
    provider
        .cipher_suites
        .sort_by_key(|suite| suite.suite() != cipher_suite::TLS13_AES_128_GCM_SHA256.suite());
    let mut config = ServerConfig::builder_with_provider(Arc::new(provider))
        .with_safe_default_protocol_versions()
        .expect("ring supports the default versions")
        .with_no_client_auth()
        .with_cert_resolver(Arc::new(SingleCertAndKey::from(key)));
    config.ignore_client_order = true;
    config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec(), b"http/1.0".to_vec()];
    config.session_storage = Arc::new(NoServerSessionStorage {});
    if let Some(ticketer) = &*TICKETER {
        config.ticketer = ticketer.clone();
    }
    config.send_tls13_tickets = 1;
    config
}
