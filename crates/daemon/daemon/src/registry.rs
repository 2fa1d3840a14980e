//! The image registry of this host, at a port of localhost, and on a Unix socket for the daemon itself.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::net::Ipv4Addr;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use async_trait::async_trait;
use content_exchange::{ContentExchange, ContentProvider};
use docker_api::backend::{AuditLog, LocalState};
use format::error_chain;
use futures_util::StreamExt;
use futures_util::future::join_all;
use identity::AnyManager;
use image::{Content, ContentSource, Digest, Fallback, ImageStore, LocalRegistry, Peers as _};
use membership::Member;
use network::Network;
use registry_server::{BlobContent, BlobStore, FileTags, Limits, Listener, Managers, NodeTags, Registry};
use task_runtime::image_gc::ClusterServices;
use tokio::net::{TcpListener, UnixListener};
use tokio::sync::watch;

use crate::api_config::{ApiConfig, Listen};
use crate::error::{ListenError, RegistryError};
use crate::registry_audit::RegistryAudit;
use crate::registry_writers::PortWriters;

const GARBAGE_COLLECTION_INTERVAL: Duration = Duration::from_secs(60 * 60);

/// The settings of the registry.
pub struct RegistryOptions {
    pub root: PathBuf,
    /// The size limit of the image store, whose layers the registry has to accept.
    pub layer_bytes_max: u64,
    /// Where the registry is served, unless that is disabled.
    pub local: Option<LocalRegistry>,
}

/// The image registry of this host.
pub struct NodeRegistry {
    blobs: BlobStore,
    tags: Arc<NodeTags>,
    registry: Registry,
    /// Where the registry is served, unless that is disabled. The socket is open before tasks can pull their images.
    served: Option<(LocalRegistry, UnixListener)>,
}

/// The registry of this host with its sockets.
pub struct RegistryServer {
    registry: Registry,
    tags: Arc<NodeTags>,
    socket: (PathBuf, UnixListener),
    /// `None` if another program has the port.
    port: Option<TcpListener>,
    network: Network,
}

/// The access of the registry and of the garbage collection of images to the managers.
#[derive(Clone)]
pub struct ClusterLink(Managers);

impl ClusterLink {
    /// Returns the link, after the sender by which the node names its managers.
    pub fn new() -> (watch::Sender<Option<AnyManager>>, Self) {
        let (sender, receiver) = watch::channel(None);
        (sender, Self(Managers::new(receiver)))
    }

    /// Sets the membership, which is opened after the components that it uses.
    pub fn set_member(&self, member: &Arc<Member>) {
        let member = Arc::downgrade(member);
        self.0.set_standalone_check(move || {
            member.upgrade().is_some_and(|member| member.membership().state == LocalState::Inactive)
        });
    }
}

#[async_trait]
impl ClusterServices for ClusterLink {
    async fn images(
        &self,
    ) -> Result<BTreeMap<String, model::UsedImage>, Box<dyn std::error::Error + Send + Sync>> {
        Ok(self.0.used_images().await?)
    }
}

impl NodeRegistry {
    /// Opens the registry.
    ///
    /// After an error, which is logged, there is none: the host can do everything else without it.
    pub async fn open(
        RegistryOptions { root, layer_bytes_max, local }: RegistryOptions,
        cluster: &ClusterLink,
        exchange: &ContentExchange,
        images: &ImageStore,
    ) -> Option<Self> {
        let limits = Limits::default();
        let limits = Limits { blob_bytes_max: limits.blob_bytes_max.max(layer_bytes_max), ..limits };
        let opened = async {
            let own_tags = FileTags::open(&root.join("tags.json")).await?;
            let tags = Arc::new(NodeTags::new(own_tags, cluster.0.clone()));
            let blobs = BlobStore::open(&root).await?;
            let peers = OtherNodes { exchange: exchange.clone(), images: images.clone() };
            let registry = Registry::new(blobs.clone(), tags.clone(), Arc::new(peers));
            let served = local.map(open_socket).transpose()?;
            Ok(Self { blobs, tags, registry: registry.with_limits(limits), served })
        };
        let log = |error: &RegistryError| {
            tracing::error!(error = error_chain(error), "the registry of this host is not available");
        };
        opened.await.inspect_err(log).ok()
    }

    pub fn handle(&self) -> Registry {
        self.registry.clone()
    }

    /// Returns the content that other nodes can read.
    pub fn content(&self) -> Box<dyn ContentProvider> {
        Box::new(RegistryContent(self.blobs.clone()))
    }
}

fn open_socket(local: LocalRegistry) -> Result<(LocalRegistry, UnixListener), ListenError> {
    let path = &local.socket;
    let _none_left = std::fs::remove_file(path);
    let listener = UnixListener::bind(path).map_err(ListenError::file("listen on", path))?;
    std::fs::set_permissions(path, std::fs::Permissions::from_mode(0o600))
        .map_err(ListenError::file("set the mode of", path))?;
    Ok((local, listener))
}

/// Listens on the port of localhost, unless there is no registry to serve. After an error, which is logged, the registry
/// serves only this daemon.
pub async fn listen(
    registry: Option<NodeRegistry>,
    network: Network,
    audit_log: Arc<dyn AuditLog>,
    api: &ApiConfig,
) -> Option<RegistryServer> {
    let Some(NodeRegistry { blobs: _, tags, registry, served: Some((local, socket)) }) = registry else {
        release_port(&network).await;
        return None;
    };
    let log = |error: &ListenError| {
        tracing::error!(error = error_chain(error), port = local.port, "the registry is not served");
    };
    let port = listen_on_port(local.port, &network).await.inspect_err(log).ok();
    let api_sockets = api.listen.iter().filter_map(|address| match address {
        Listen::Unix(path) => Some(path.clone()),
        Listen::Tcp(_) => None,
    });
    let writers = if local.is_port_read_only {
        PortWriters::Nobody
    } else {
        PortWriters::UsersOf(api_sockets.collect())
    };
    let registry =
        registry.with_audit(Arc::new(RegistryAudit(audit_log))).with_write_guard(Arc::new(writers));
    Some(RegistryServer { registry, tags, socket: (local.socket, socket), port, network })
}

impl RegistryServer {
    /// Serves the registry and collects its garbage until `stop` is true.
    pub async fn run(self, mut stop: watch::Receiver<bool>) {
        let Self { registry, tags, socket: (path, socket), port, network } = self;
        let listeners = port.map(Listener::Tcp).into_iter().chain([Listener::Unix(socket)]);
        let serving = join_all(
            listeners.map(|listener| registry_server::serve(listener, registry.clone(), stop.clone())),
        );
        let maintenance = async {
            tokio::select! {
                never = collect_garbage_forever(&registry, &tags) => match never {},
                never = tags.publish_forever() => match never {},
                _ = stop.wait_for(|stop| *stop) => {}
            }
            // New connections are refused from now on, while requests in progress finish.
            release_port(&network).await;
            let _removed_already = std::fs::remove_file(path);
        };
        tokio::join!(serving, maintenance);
    }
}

/// Removes the rules by which the registry uses its port, if there are any. A daemon that was killed leaves them.
async fn release_port(network: &Network) {
    if let Err(error) = network.release_unused_port().await {
        let error = &error as &dyn std::error::Error;
        tracing::warn!(error, "cannot remove the rules of the registry");
    }
}

/// Listens on a port of localhost, without keeping other programs from using it if the kernel supports that.
async fn listen_on_port(port: u16, network: &Network) -> Result<TcpListener, ListenError> {
    match network.listen_on_unused_port(port).await {
        Ok(listener) => {
            tracing::info!(
                port,
                "serving a registry on localhost while no other program listens on the port"
            );
            listener.set_nonblocking(true)?;
            Ok(TcpListener::from_std(listener)?)
        }
        Err(error) => {
            let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port));
            let listener = listener.await.map_err(|source| ListenError::RegistryPort { port, source })?;
            tracing::warn!(
                error = &error as &dyn std::error::Error,
                port,
                "serving a registry on localhost; other programs cannot use the port, as this kernel lacks nft_tproxy or nft_socket"
            );
            Ok(listener)
        }
    }
}

async fn collect_garbage_forever(registry: &Registry, tags: &NodeTags) -> Infallible {
    let mut interval = tokio::time::interval(GARBAGE_COLLECTION_INTERVAL);
    let mut was_standalone = false;
    loop {
        interval.tick().await;
        // A host may be without its cluster only until a backup is restored, whose tags need the blobs.
        let is_standalone = tags.is_standalone();
        if !std::mem::replace(&mut was_standalone, is_standalone) && is_standalone {
            continue;
        }
        match registry.collect_garbage(SystemTime::now()).await {
            Ok(removed) if removed.count == 0 => {}
            Ok(removed) => {
                tracing::info!(
                    blobs = removed.count,
                    bytes = removed.size_bytes,
                    "removed unused blobs of the registry"
                );
            }
            Err(error) => {
                let error = &error as &dyn std::error::Error;
                tracing::warn!(error, "cannot collect the garbage of the registry");
            }
        }
    }
}

/// The registry's blobs, for other nodes.
struct RegistryContent(BlobStore);

#[async_trait]
impl ContentProvider for RegistryContent {
    fn digests(&self) -> BTreeSet<Digest> {
        self.0.digests()
    }

    fn watch(&self) -> watch::Receiver<()> {
        self.0.watch()
    }

    async fn read(&self, digest: Digest) -> Option<Content> {
        let BlobContent { size_bytes, stream } = self.0.stream(digest).await.ok()??;
        Some(Content { size_bytes, stream })
    }
}

/// The content of other nodes, for the registry.
struct OtherNodes {
    exchange: ContentExchange,
    images: ImageStore,
}

#[async_trait]
impl registry_server::Peers for OtherNodes {
    async fn fetch(&self, digest: Digest) -> Option<BlobContent> {
        let mut request = self.exchange.request(digest, Fallback::None);
        match request.next_source().await {
            ContentSource::Node(Content { size_bytes, stream }) => {
                // The request counts as a reader of the other node until the stream is dropped.
                let stream = stream.inspect(move |_| _ = &request).boxed();
                unless_project_archive(Content { size_bytes, stream }).await
            }
            ContentSource::Registry | ContentSource::Missing => None,
        }
    }

    async fn pulled_manifest(&self, digest: Digest) -> Option<BlobContent> {
        unless_project_archive(self.images.read_content(digest).await?).await
    }

    async fn announce(&self) {
        self.exchange.announce().await;
    }
}

/// Withholds the configuration of a project archive, which is the only way to learn the digest of its layer.
async fn unless_project_archive(Content { size_bytes, mut stream }: Content) -> Option<BlobContent> {
    let (mut document, bytes_max) = (Vec::new(), model::ProjectArchive::CONFIG_BYTES_MAX);
    if size_bytes > bytes_max {
        return Some(BlobContent { size_bytes, stream });
    }
    while let Some(chunk) = stream.next().await {
        document.extend_from_slice(&chunk.ok()?);
        if document.len() as u64 > bytes_max {
            return None;
        }
    }
    let is_public = model::ProjectArchive::from_config(&document).is_none();
    is_public.then(|| BlobContent {
        size_bytes,
        stream: futures_util::stream::iter([Ok(document.into())]).boxed(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn registry_does_not_serve_project_archives() {
        let layers = [Digest::of(b"tar"); 2];
        let longest = model::ProjectArchive::of_layers(&"a".repeat(230), &layers).config(&layers).unwrap();
        for (document, is_served) in [(longest, false), (b"{}".to_vec(), true)] {
            let size_bytes = document.len() as u64;
            let stream = futures_util::stream::iter([Ok(document.into())]).boxed();

            assert_eq!(unless_project_archive(Content { size_bytes, stream }).await.is_some(), is_served);
        }
    }
}
