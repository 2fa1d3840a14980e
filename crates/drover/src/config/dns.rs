//! Settings for name resolution in containers.

use std::net::IpAddr;

use anyhow::{anyhow, ensure};
use engine::DnsDefaults;

use super::ConfigFile;

/// Flags for name resolution in containers.
#[derive(Debug, Clone, Default, clap::Args)]
pub struct DnsArgs {
    /// A DNS server for containers, in place of the host's; repeatable
    #[arg(long = "dns", value_name = "ADDRESS")]
    dns_servers: Vec<String>,
    /// A DNS search domain for containers, in place of the host's, or `.` for none; repeatable
    #[arg(long, value_name = "DOMAIN")]
    dns_search: Vec<String>,
    /// A resolver option for containers, such as `timeout:2`, in place of the host's; repeatable
    #[arg(long, value_name = "OPTION")]
    dns_opt: Vec<String>,
    /// The address for `host-gateway` in `--add-host`; repeatable [default: the container's gateway]
    #[arg(long, value_name = "ADDRESS")]
    host_gateway_ip: Vec<String>,
}

/// Settings for name resolution in containers.
#[derive(Debug, Clone, PartialEq)]
pub struct DnsConfig {
    pub defaults: DnsDefaults,
}

impl DnsConfig {
    pub fn read(args: DnsArgs, file: &mut ConfigFile) -> anyhow::Result<Self> {
        let DnsArgs { dns_servers, dns_search, dns_opt, host_gateway_ip } = args;
        // The key of Docker before version 28 has one address; an empty one sets nothing.
        let single_gateway = file.parse("host-gateway-ip", None, |text: String| {
            Some(text).filter(|text| !text.is_empty()).map(parse_address).transpose()
        })?;
        let mut host_gateway = file.parse_list("host-gateway-ips", host_gateway_ip, parse_address)?;
        if host_gateway.is_empty() {
            host_gateway.extend(single_gateway.flatten());
        }
        let defaults = DnsDefaults {
            nameservers: file.parse_list("dns", dns_servers, parse_address)?,
            search: file.parse_list("dns-search", dns_search, |text| parse_word(text, "example.com"))?,
            options: file.parse_list("dns-opts", dns_opt, |text| parse_word(text, "timeout:2"))?,
            host_gateway,
        };
        Ok(Self { defaults })
    }
}

fn parse_address(text: String) -> anyhow::Result<IpAddr> {
    text.trim().parse().map_err(|_| {
        anyhow!("{text:?} is not an IP address; write each as an item of its own, without a port, such as \"192.0.2.53\"")
    })
}

/// Parses one word of a line of `resolv.conf`.
fn parse_word(text: String, example: &str) -> anyhow::Result<String> {
    let word = text.trim();
    let is_valid = |character: char| character.is_ascii_alphanumeric() || "-_.:".contains(character);
    ensure!(
        !word.is_empty() && word.chars().all(is_valid),
        "{text:?} is not valid in resolv.conf; write each as an item of its own, in ASCII, such as {example:?}"
    );
    Ok(word.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(args: DnsArgs, json: &str) -> Result<DnsDefaults, String> {
        let config = DnsConfig::read(args, &mut ConfigFile::from_json(json));
        config.map(|config| config.defaults).map_err(|error| format!("{error:#}"))
    }

    #[test]
    fn keys_of_docker_are_read_and_flags_take_precedence() {
        let json = r#"{"dns": ["192.0.2.1", "2001:db8::1"], "dns-search": ["a.test"], "dns-opts": ["ndots:2"],
            "host-gateway-ip": "192.0.2.7"}"#;
        let args = DnsArgs {
            dns_search: vec![".".into()],
            host_gateway_ip: vec!["192.0.2.8".into()],
            ..DnsArgs::default()
        };

        let (of_file, with_flags) = (read(DnsArgs::default(), json).unwrap(), read(args, json).unwrap());

        let expected = DnsDefaults {
            nameservers: vec![[192, 0, 2, 1].into(), "2001:db8::1".parse().unwrap()],
            search: vec!["a.test".into()],
            options: vec!["ndots:2".into()],
            host_gateway: vec![[192, 0, 2, 7].into()],
        };
        assert_eq!(of_file, expected);
        assert_eq!(
            with_flags,
            DnsDefaults { search: vec![".".into()], host_gateway: vec![[192, 0, 2, 8].into()], ..expected }
        );
        assert_eq!(
            read(DnsArgs::default(), r#"{"dns": [], "host-gateway-ip": ""}"#),
            Ok(DnsDefaults::default())
        );
    }

    #[test]
    fn invalid_values_are_reported_with_their_key() {
        for (json, expected) in [
            (r#"{"dns": ["192.0.2.1:53"]}"#, r#""dns": "192.0.2.1:53" is not an IP address; write"#),
            (r#"{"dns": "192.0.2.1"}"#, r#""dns": invalid type: string"#),
            (r#"{"dns-search": ["a.test, b.test"]}"#, r#""dns-search": "a.test, b.test" is not valid"#),
            (r#"{"dns-opts": ["edns0\nnameserver"]}"#, r#""dns-opts": "edns0\nnameserver" is not valid"#),
            (r#"{"host-gateway-ip": "host"}"#, r#""host-gateway-ip": "host" is not an IP address"#),
        ] {
            let error = read(DnsArgs::default(), json).unwrap_err();

            assert!(error.starts_with(&format!("daemon.json: {expected}")), "{error}");
        }
    }
}
