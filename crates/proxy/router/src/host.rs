//! The hosts of requests. Pure.

use std::borrow::Cow;
use std::net::Ipv6Addr;

/// Returns `true` for a host without its port that all backends read alike: a name of DNS, an address, or none.
pub(crate) fn is_plain(host: &[u8]) -> bool {
    if let [b'[', address @ .., b']'] = host {
        return str::from_utf8(address).is_ok_and(|address| address.parse::<Ipv6Addr>().is_ok());
    }
    let is_label = |label: &[u8]| {
        !label.is_empty() && label.iter().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(byte))
    };
    host.is_empty() || host.strip_suffix(b".").unwrap_or(host).split(|byte| *byte == b'.').all(is_label)
}

/// Returns a host in lower case, and without a final dot.
pub(crate) fn normalize(host: &[u8]) -> Cow<'_, [u8]> {
    let mut host = Cow::from(host.strip_suffix(b".").unwrap_or(host));
    if host.iter().any(u8::is_ascii_uppercase) {
        host.to_mut().make_ascii_lowercase();
    }
    host
}
