//! The driver options and link-local addresses of an endpoint.

use std::net::IpAddr;

use engine_json::container::EndpointSettings;
use network::{InterfaceOptions, InterfaceSysctl};

use crate::Error;

const SYSCTLS: &str = "com.docker.network.endpoint.sysctls";
const INTERFACE_NAME: &str = "com.docker.network.endpoint.ifname";
/// The kernel's limit for names of interfaces (`IFNAMSIZ` without the final zero).
const NAME_BYTES_MAX: usize = 15;

/// Validates the options of a new endpoint. Stored endpoints may have others, which earlier versions ignored.
pub(crate) fn check(settings: &EndpointSettings) -> Result<(), Error> {
    let is_unknown = |key: &&String| ![SYSCTLS, INTERFACE_NAME].contains(&key.as_str());
    if let Some(key) = settings.driver_opts.keys().find(is_unknown) {
        return Err(refusal(&format!(
            "the driver option {key} is not supported: endpoints have {SYSCTLS} and {INTERFACE_NAME}"
        )));
    }
    interface_name(settings)?;
    interface_options(settings).map(drop)
}

/// Returns the requested name of an endpoint's interface.
pub fn interface_name(settings: &EndpointSettings) -> Result<Option<String>, Error> {
    let Some(name) = settings.driver_opts.get(INTERFACE_NAME).filter(|name| !name.is_empty()) else {
        return Ok(None);
    };
    let is_plain = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.');
    let is_reserved = [".", "..", "all", "default", "lo"].contains(&name.as_str());
    if name.len() > NAME_BYTES_MAX || !name.chars().all(is_plain) || is_reserved {
        return Err(refusal(&format!(
            "invalid {INTERFACE_NAME} {name:?}: use up to {NAME_BYTES_MAX} letters, digits, '-', '_' and '.', other than \
             lo, all and default"
        )));
    }
    Ok(Some(name.clone()))
}

/// Returns the link-local addresses and the sysctls of an endpoint's interface.
pub fn interface_options(settings: &EndpointSettings) -> Result<InterfaceOptions, Error> {
    let link_local = settings.ipam_config.iter().flat_map(|ipam| &ipam.link_local_ips);
    let sysctls = settings.driver_opts.get(SYSCTLS).into_iter().flat_map(|list| list.split(','));
    Ok(InterfaceOptions {
        link_local: link_local.map(|text| parse_link_local(text)).collect::<Result<_, _>>()?,
        sysctls: sysctls.filter(|text| !text.is_empty()).map(parse_sysctl).collect::<Result<_, _>>()?,
    })
}

fn parse_link_local(text: &str) -> Result<IpAddr, Error> {
    let is_link_local = |address: &IpAddr| match address {
        IpAddr::V4(address) => address.is_link_local(),
        IpAddr::V6(address) => address.is_unicast_link_local(),
    };
    let refuse =
        || refusal(&format!("invalid link-local IP address: {text}: use one of 169.254.0.0/16 or fe80::/10"));
    text.parse().ok().filter(is_link_local).ok_or_else(refuse)
}

fn parse_sysctl(text: &str) -> Result<InterfaceSysctl, Error> {
    InterfaceSysctl::parse(text).ok_or_else(|| {
        refusal(&format!(
            "invalid interface sysctl {text:?}: write it as net.ipv4.conf.IFNAME.log_martians=1, with the word IFNAME, \
             below net.ipv4, net.ipv6 or net.mpls"
        ))
    })
}

/// Returns an error about the settings of an endpoint, which starts as Docker's do.
pub(crate) fn refusal(reason: &str) -> Error {
    Error::invalid(format!("invalid endpoint settings:\n{reason}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_are_valid_or_refused_by_name() {
        let option = |key: &str, value: &str| format!(r#"{{"DriverOpts": {{"{key}": "{value}"}}}}"#);
        let link_local = |address: &str| format!(r#"{{"IPAMConfig": {{"LinkLocalIPs": ["{address}"]}}}}"#);
        for (json, expected) in [
            (option(INTERFACE_NAME, "front0"), ""),
            (option(INTERFACE_NAME, "a/b"), "invalid com.docker.network.endpoint.ifname \"a/b\""),
            (option(INTERFACE_NAME, "0123456789abcde"), ""),
            (option(INTERFACE_NAME, "0123456789abcdef"), "15"),
            (option(INTERFACE_NAME, "all"), "other than lo, all and default"),
            (option(SYSCTLS, "net.ipv4.conf.ifname.forwarding=0,net.ipv6.conf.IFNAME.hop_limit=9"), ""),
            (option(SYSCTLS, "net.ipv4.conf.eth0.forwarding=0"), "with the word IFNAME"),
            (option("com.example.speed", "9"), "the driver option com.example.speed is not supported"),
            (link_local("169.254.3.4"), ""),
            (link_local("fe80::4"), ""),
            (link_local("10.0.0.4"), "invalid link-local IP address: 10.0.0.4"),
        ] {
            let settings = engine_json::decode(json.as_bytes()).unwrap();

            let error = check(&settings).err().map(|error| error.message().to_owned()).unwrap_or_default();

            assert!(error.contains(expected) && error.is_empty() == expected.is_empty(), "{json}: {error}");
        }
    }
}
