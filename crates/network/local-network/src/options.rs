//! The driver options of Docker networks.

use std::net::Ipv4Addr;

use engine_json::Labels;
use network::Ipv6Subnet;

use crate::Error;

/// The option with the name of a network's bridge.
pub(crate) const BRIDGE_NAME: &str = "com.docker.network.bridge.name";
const ICC: &str = "com.docker.network.bridge.enable_icc";
const MASQUERADE: &str = "com.docker.network.bridge.enable_ip_masquerade";
const HOST_ADDRESS: &str = "com.docker.network.bridge.host_binding_ipv4";
const GATEWAY_MODE_IPV4: &str = "com.docker.network.bridge.gateway_mode_ipv4";
const GATEWAY_MODE_IPV6: &str = "com.docker.network.bridge.gateway_mode_ipv6";
const ENABLE_IPV6: &str = "com.docker.network.enable_ipv6";
const MTU: &str = "com.docker.network.driver.mtu";
const PARENT: &str = "parent";
const MACVLAN_MODE: &str = "macvlan_mode";
/// The MTU that every IPv4 link must support (RFC 791).
const MTU_MIN: u32 = 68;
const MTU_MAX: u32 = 65_535;
/// The kernel's limit for names of links (`IFNAMSIZ` without the final zero).
const LINK_BYTES_MAX: usize = 15;

/// Returns the keys of the options that have no effect with a driver. They are accepted, as in Docker, since tools store
/// their own data in options.
pub(crate) fn ignored<'o>(driver: &str, options: &'o Labels) -> impl Iterator<Item = &'o str> {
    let is_macvlan = driver == "macvlan";
    let has_effect = move |key: &str, value: &str| match key {
        MTU | ENABLE_IPV6 => true,
        PARENT | MACVLAN_MODE => is_macvlan,
        BRIDGE_NAME | ICC | MASQUERADE | HOST_ADDRESS => !is_macvlan,
        GATEWAY_MODE_IPV4 | GATEWAY_MODE_IPV6 => !is_macvlan && value == "nat",
        _ => false,
    };
    options.iter().filter(move |(key, value)| !has_effect(key, value)).map(|(key, _)| key.as_str())
}

/// Returns `true` if a new network has IPv6, by the field of the request or else by an option, and checks that its
/// options allow it.
pub(crate) fn has_ipv6(requested: Option<bool>, options: &Labels) -> Result<bool, Error> {
    let by_option = || options.get(ENABLE_IPV6).map_or(Ok(false), |value| switch(ENABLE_IPV6, value));
    if !requested.map_or_else(by_option, Ok)? {
        return Ok(false);
    }
    if let Some(mode) = options.get(GATEWAY_MODE_IPV6).filter(|mode| *mode != "nat") {
        return Err(Error::unsupported(format!(
            "{GATEWAY_MODE_IPV6}={mode} is not supported: use nat, or {MASQUERADE}=false to keep the source addresses"
        )));
    }
    match Options::read(options)?.mtu.filter(|mtu| *mtu < Ipv6Subnet::MTU_MIN) {
        Some(mtu) => {
            Err(unreadable(MTU, &mtu.to_string(), &format!("IPv6 needs at least {}", Ipv6Subnet::MTU_MIN)))
        }
        None => Ok(true),
    }
}

/// The options that have an effect.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Options {
    pub bridge_name: Option<String>,
    /// Inter-container communication.
    pub icc: bool,
    pub masquerade: bool,
    /// The host address at which published ports are bound unless they name one.
    pub host_address: Option<Ipv4Addr>,
    pub mtu: Option<u32>,
    /// The parent link of a macvlan network.
    pub parent: Option<String>,
}

impl Options {
    /// Parses the options of a network.
    pub fn read(options: &Labels) -> Result<Options, Error> {
        let text = |key: &str| options.get(key).map(String::as_str).filter(|value| !value.is_empty());
        let switch = |key: &str| text(key).map_or(Ok(true), |value| switch(key, value));
        let link = |key: &str| text(key).map(|value| link(key, value)).transpose();
        if let Some(mode) = text(MACVLAN_MODE).filter(|mode| *mode != "bridge") {
            return Err(Error::unsupported(format!("the macvlan mode {mode} is not supported: use bridge")));
        }
        Ok(Options {
            bridge_name: link(BRIDGE_NAME)?,
            icc: switch(ICC)?,
            masquerade: switch(MASQUERADE)?,
            host_address: text(HOST_ADDRESS).map(host_address).transpose()?,
            mtu: text(MTU).map(mtu).transpose()?.flatten(),
            parent: link(PARENT)?,
        })
    }
}

fn unreadable(key: &str, value: &str, reason: &str) -> Error {
    Error::invalid(format!("failed to parse {key} value: {value} ({reason})"))
}

/// Parses a boolean like Go's `strconv.ParseBool`.
fn switch(key: &str, value: &str) -> Result<bool, Error> {
    format::boolean::parse_go(value).map_err(|error| unreadable(key, value, &error.to_string()))
}

fn mtu(value: &str) -> Result<Option<u32>, Error> {
    match value.parse::<u32>() {
        Ok(0) => Ok(None),
        Ok(mtu) if (MTU_MIN..=MTU_MAX).contains(&mtu) => Ok(Some(mtu)),
        Ok(_) => Err(unreadable(MTU, value, &format!("it must be from {MTU_MIN} to {MTU_MAX}"))),
        Err(_) => Err(unreadable(MTU, value, "it must be a number")),
    }
}

fn host_address(value: &str) -> Result<Ipv4Addr, Error> {
    value.parse().map_err(|_| unreadable(HOST_ADDRESS, value, "nil ip"))
}

fn link(key: &str, value: &str) -> Result<String, Error> {
    let is_plain = |c: char| !c.is_whitespace() && !c.is_control() && c != '/' && c != ':';
    let is_name =
        value.len() <= LINK_BYTES_MAX && value.chars().all(is_plain) && value != "." && value != "..";
    if is_name {
        return Ok(value.to_owned());
    }
    let reason =
        format!("a link's name has at most {LINK_BYTES_MAX} bytes, and neither '/' nor ':' nor blanks");
    Err(unreadable(key, value, &reason))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(options: &[(&str, &str)]) -> Result<Options, String> {
        let labels = options.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect();
        Options::read(&labels).map_err(|error| error.to_string())
    }

    #[test]
    fn known_options_are_parsed_and_unknown_options_ignored() {
        let none = read(&[("com.example", "x"), (MTU, ""), (BRIDGE_NAME, "")]).unwrap();
        let all = read(&[
            (BRIDGE_NAME, "mine"),
            (ICC, "false"),
            (MASQUERADE, "0"),
            (HOST_ADDRESS, "127.0.0.1"),
            (MTU, "1300"),
            (PARENT, "eth0"),
        ]);

        let usual = Options {
            bridge_name: None,
            icc: true,
            masquerade: true,
            host_address: None,
            mtu: None,
            parent: None,
        };
        assert_eq!(none, usual);
        let expected = Options {
            bridge_name: Some("mine".into()),
            icc: false,
            masquerade: false,
            host_address: Some(Ipv4Addr::LOCALHOST),
            mtu: Some(1300),
            parent: Some("eth0".into()),
        };
        assert_eq!(all, Ok(expected));
    }

    #[test]
    fn invalid_value_is_reported_with_its_option() {
        for (key, value, reason) in [
            (ICC, "yes", "strconv.ParseBool: parsing \"yes\": invalid syntax"),
            (MTU, "x", "it must be a number"),
            (MTU, "60", "it must be from 68 to 65535"),
            (HOST_ADDRESS, "::1", "nil ip"),
            (BRIDGE_NAME, "../x", "a link's name"),
            (BRIDGE_NAME, "0123456789abcdef", "a link's name"),
        ] {
            let error = read(&[(key, value)]).unwrap_err();

            assert!(error.starts_with(&format!("failed to parse {key} value: {value} ({reason}")), "{error}");
        }
        assert!(read(&[(MACVLAN_MODE, "vepa")]).unwrap_err().contains("use bridge"));
    }
}
