//! What a request needs for the versions of its service: its source in their samples, and whether it is for an asset.

use std::net::IpAddr;

use load_balancer::{Attempts, Upstream};
use router::{Fields, Request};

/// Values of `Sec-Fetch-Dest`.
const ASSET_DESTINATIONS: [&str; 7] =
    ["script", "style", "font", "image", "worker", "sharedworker", "manifest"];
/// Browsers send `Sec-Fetch-Dest` only to secure origins.
const ASSET_EXTENSIONS: [&str; 19] = [
    "js", "mjs", "css", "map", "json", "wasm", "woff", "woff2", "ttf", "otf", "eot", "png", "jpg", "jpeg",
    "gif", "svg", "webp", "avif", "ico",
];

/// Prepares the attempts of a client's request.
pub(super) fn prepare(attempts: &mut Attempts, request: &Request<'_, impl Fields>, upstream: &Upstream) {
    let path = request.target.split(|byte| *byte == b'?').next().unwrap_or_default();
    attempts.source = Some(source(request.client, request.method, path));
    attempts.path_hash = hash(&[path]);
    attempts.repeats_not_found = matches!(request.method, b"GET" | b"HEAD")
        && upstream.has_several_versions()
        && is_asset(path, request.fields.first("sec-fetch-dest").unwrap_or_default());
}

/// Returns the [source](load_balancer::Sample::source) of a request.
pub(crate) fn source(client: IpAddr, method: &[u8], path: &[u8]) -> u32 {
    match client.to_canonical() {
        IpAddr::V4(client) => hash(&[&client.octets(), method, path]),
        IpAddr::V6(client) => hash(&[&client.octets(), method, path]),
    }
}

/// Returns the hash FNV-1a, which is the same on all nodes.
pub(super) fn hash(parts: &[&[u8]]) -> u32 {
    let bytes = parts.iter().copied().flatten();
    bytes.fold(0x811c_9dc5_u32, |hash, byte| (hash ^ u32::from(*byte)).wrapping_mul(0x0100_0193))
}

fn is_asset(path: &[u8], destination: &[u8]) -> bool {
    let extension = path.rsplit(|byte| *byte == b'.').next().unwrap_or_default();
    ASSET_EXTENSIONS.iter().any(|known| extension.eq_ignore_ascii_case(known.as_bytes()))
        || ASSET_DESTINATIONS.iter().any(|known| destination == known.as_bytes())
}
