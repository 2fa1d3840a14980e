//! The TLS configuration of a node, which follows its current identity.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use rustls::client::{ResolvesClientCert, Resumption};
use rustls::server::{ClientHello, NoServerSessionStorage, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use rustls::version::TLS13;
use rustls::{ClientConfig, RootCertStore, ServerConfig, SignatureScheme};
use tokio::sync::watch;
use tonic::transport::Channel;

use crate::chain::provider;
use crate::latency::Latency;
use crate::node::NodeIdentity;
use crate::peer::Peer;
use crate::role::Role;
use crate::shared_channel::{SharedChannel, SharedChannelGuard};
use crate::tls_state::TlsState;
use crate::verify::{ClientVerifier, ServerVerifier};

const ALPN: &[u8] = b"h2";
/// The time in which a removed worker is told so over its open calls. A manager's connections are closed at
/// once, because they carry the log.
const REVOKED_WORKER_GRACE: Duration = Duration::from_secs(1);

/// A node's TLS configuration. Each new handshake uses the current identity.
#[derive(Debug, Clone)]
pub struct Tls {
    state: Arc<TlsState>,
    server: Arc<ServerConfig>,
    client: Arc<ClientConfig>,
    latency: Latency,
    /// The advertised address of this node, and the local one behind it.
    own_address: Option<Arc<(String, String)>>,
    shared_channel: watch::Sender<SharedChannel>,
}

thread_safe::declare!(Tls { state, server, client, latency, own_address, shared_channel });

impl Tls {
    pub fn new(identity: NodeIdentity) -> Self {
        let state = Arc::new(TlsState {
            identity: watch::Sender::new(Arc::new(identity)),
            revoked: watch::Sender::default(),
        });
        Self {
            server: Arc::new(server_config(&state)),
            client: Arc::new(client_config(ServerVerifier::CurrentRoots(state.clone()), Some(state.clone()))),
            state,
            latency: Latency::default(),
            own_address: None,
            shared_channel: watch::Sender::new(None),
        }
    }

    /// Lets channels to this node's advertised address connect to a local one, since NAT may lack hairpinning.
    pub fn with_own_address(self, advertised: SocketAddr, local: SocketAddr) -> Self {
        Self { own_address: Some(Arc::new((advertised.to_string(), local.to_string()))), ..self }
    }

    /// Returns the address at which this node reaches a manager.
    pub(crate) fn destination<'a>(&'a self, manager: &'a str) -> &'a str {
        match self.own_address.as_deref() {
            // A worker may share its public address with a manager.
            Some((advertised, local))
                if advertised == manager && self.identity().role() == crate::Role::Manager =>
            {
                local
            }
            Some(_) | None => manager,
        }
    }

    /// Returns the round-trip times of the connections that use this configuration.
    pub fn latency(&self) -> &Latency {
        &self.latency
    }

    /// Offers the channel of the agent's session to the clones of this configuration.
    pub fn share_channel(&self, address: &str, channel: Channel) -> SharedChannelGuard {
        self.shared_channel.send_replace(Some((address.to_owned(), channel)));
        SharedChannelGuard(self.shared_channel.clone())
    }

    /// Returns a receiver of the channel of the agent's session, which has not seen the current one.
    pub fn shared_channel(&self) -> watch::Receiver<SharedChannel> {
        let mut receiver = self.shared_channel.subscribe();
        receiver.mark_changed();
        receiver
    }

    /// Replaces the identity for new connections. Open connections are not affected.
    pub fn replace(&self, identity: NodeIdentity) {
        self.state.identity.send_replace(Arc::new(identity));
    }

    /// Returns the current identity.
    pub fn identity(&self) -> Arc<NodeIdentity> {
        self.state.identity()
    }

    /// Returns a receiver of the current identity.
    pub fn watch(&self) -> watch::Receiver<Arc<NodeIdentity>> {
        self.state.identity.subscribe()
    }

    /// Replaces the revocation list. A removed node has a valid certificate until that expires: from now on
    /// its calls are rejected, and its open connections are closed.
    pub fn set_revoked(&self, node_ids: BTreeSet<String>) {
        self.state.revoked.send_if_modified(|revoked| {
            let differs = *revoked != node_ids;
            *revoked = node_ids;
            differs
        });
    }

    /// Returns `true` if a node's certificate is revoked.
    pub(crate) fn is_revoked(&self, node_id: &str) -> bool {
        self.state.is_revoked(node_id)
    }

    /// Waits until an open connection must be closed because its node was removed. Connections that are
    /// opened later remain open, so that each call can be rejected with the reason.
    pub(crate) async fn wait_until_revoked(&self, peer: &Peer) {
        if self.is_revoked(&peer.node_id) {
            return std::future::pending().await;
        }
        let mut revoked = self.state.revoked.subscribe();
        if revoked.wait_for(|revoked| revoked.contains(&peer.node_id)).await.is_err() {
            return std::future::pending().await;
        }
        if peer.role == Role::Worker {
            tokio::time::sleep(REVOKED_WORKER_GRACE).await;
        }
    }

    /// Returns the server's configuration: TLS 1.3, HTTP/2, and an optional client certificate.
    pub fn server_config(&self) -> Arc<ServerConfig> {
        self.server.clone()
    }

    /// Returns the client's configuration: it authenticates with the node's certificate and accepts only
    /// managers.
    pub fn client_config(&self) -> Arc<ClientConfig> {
        self.client.clone()
    }

    /// Returns the client's configuration for connections to one node, which need not be a manager.
    pub(crate) fn node_client_config(&self, node_id: &str) -> Arc<ClientConfig> {
        let verifier = ServerVerifier::Node { tls_state: self.state.clone(), node_id: node_id.to_owned() };
        Arc::new(client_config(verifier, Some(self.state.clone())))
    }
}

/// Returns the client configuration of a joining node, which has no certificate.
pub(crate) fn joining_node_config(roots: Option<RootCertStore>) -> Arc<ClientConfig> {
    let verifier = roots.map_or(ServerVerifier::AnyServer, ServerVerifier::FixedRoots);
    Arc::new(client_config(verifier, None))
}

/// Session resumption is disabled on both sides, because a session ticket would outlive the certificate.
fn server_config(state: &Arc<TlsState>) -> ServerConfig {
    let mut config = ServerConfig::builder_with_provider(provider())
        .with_protocol_versions(&[&TLS13])
        .expect("the provider has TLS 1.3 suites")
        .with_client_cert_verifier(Arc::new(ClientVerifier(state.clone())))
        .with_cert_resolver(state.clone());
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.send_tls13_tickets = 0;
    config.alpn_protocols = vec![ALPN.to_vec()];
    config
}

fn client_config(verifier: ServerVerifier, identity: Option<Arc<TlsState>>) -> ClientConfig {
    let builder = ClientConfig::builder_with_provider(provider())
        .with_protocol_versions(&[&TLS13])
        .expect("the provider has TLS 1.3 suites")
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(verifier));
    let mut config = match identity {
        Some(state) => builder.with_client_cert_resolver(state),
        None => builder.with_no_client_auth(),
    };
    config.resumption = Resumption::disabled();
    config.alpn_protocols = vec![ALPN.to_vec()];
    config
}

impl ResolvesServerCert for TlsState {
    fn resolve(&self, _hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        Some(self.identity().certified_key().clone())
    }
}

impl ResolvesClientCert for TlsState {
    fn resolve(&self, _hints: &[&[u8]], _schemes: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        Some(self.identity().certified_key().clone())
    }

    fn has_certs(&self) -> bool {
        true
    }
}
