//! The generated files `/etc/hosts`, `/etc/hostname` and `/etc/resolv.conf`.

use std::net::{IpAddr, Ipv4Addr};
use std::path::PathBuf;
use std::str::FromStr;

use container::InlineFile;

use super::{HostSettings, NetworkNamespace, SpecInput, resolv_conf};
use crate::Error;

/// A placeholder in `--add-host` for the host's address as seen from the container.
const HOST_GATEWAY: &str = "host-gateway";
/// The name of that address in Docker Desktop, on which many compose files rely.
const HOST_NAME: &str = "host.docker.internal";
const LOCAL_HOSTS: &str = "127.0.0.1\tlocalhost\n::1\tlocalhost ip6-localhost ip6-loopback\nfe00::\tip6-localnet\n\
                           ff00::\tip6-mcastprefix\nff02::1\tip6-allnodes\nff02::2\tip6-allrouters\n";

/// Returns the generated files for a container's network namespace.
pub(super) fn generated_files(input: &SpecInput<'_>, hostname: &str) -> Vec<InlineFile> {
    let HostSettings { extra_hosts: extra, dns, .. } = input.settings;
    let read_only = input.settings.read_only;
    let host_gateway = &input.host.dns_defaults.host_gateway;
    let (hosts, resolv_conf) = match &input.network_namespace {
        NetworkNamespace::Joined { files, .. } => {
            return files.iter().map(|file| InlineFile { read_only, ..file.clone() }).collect();
        }
        NetworkNamespace::Absent => return Vec::new(),
        NetworkNamespace::Host => {
            let hosts: String = input.host.hosts.lines().map(|line| format!("{line}\n")).collect();
            let extra_lines = extra_hosts(&with_host_name(extra, &hosts), host_gateway, Ipv4Addr::LOCALHOST);
            (format!("{hosts}{extra_lines}"), resolv_conf::on_host_network(dns, input.host))
        }
        NetworkNamespace::Private { addresses, gateway, dns: dns_servers, namespace: _ } => {
            let extra_lines = extra_hosts(&with_host_name(extra, LOCAL_HOSTS), host_gateway, *gateway);
            let names = own_names(hostname, &input.config.domainname);
            let own_lines: String = addresses.iter().map(|address| format!("{address}\t{names}\n")).collect();
            let text = format!("{LOCAL_HOSTS}{extra_lines}{own_lines}");
            (text, resolv_conf::on_private_network(dns, input.host, *dns_servers))
        }
    };
    let file = |target: &str, contents: String| InlineFile {
        target: PathBuf::from(target),
        contents,
        mode: 0o644,
        read_only,
    };
    vec![
        file("/etc/hosts", hosts),
        file("/etc/hostname", format!("{hostname}\n")),
        file("/etc/resolv.conf", resolv_conf),
    ]
}

/// Returns the names of a container in `/etc/hosts`, from the fully qualified one to its first label.
fn own_names(hostname: &str, domain: &str) -> String {
    let qualified = (!domain.is_empty()).then(|| format!("{hostname}.{domain}"));
    let short = hostname.split_once('.').map(|(label, _)| label);
    Vec::from_iter([qualified.as_deref(), Some(hostname), short].into_iter().flatten()).join(" ")
}

/// Returns the additional entries with one for [`HOST_NAME`], unless they or the other lines of the file have that name.
fn with_host_name(extra: &[ExtraHost], lines: &str) -> Vec<ExtraHost> {
    let in_lines = lines.lines().filter_map(|line| line.split('#').next()).flat_map(str::split_whitespace);
    let mut names = extra.iter().map(|host| host.name.as_str()).chain(in_lines);
    let is_defined = names.any(|name| name.eq_ignore_ascii_case(HOST_NAME));
    let default = (!is_defined).then(|| ExtraHost { name: HOST_NAME.to_owned(), address: None });
    extra.iter().cloned().chain(default).collect()
}

/// Returns the lines of `/etc/hosts` for additional entries. `host-gateway` stands for the configured addresses, or
/// else for `gateway`.
fn extra_hosts(extra: &[ExtraHost], configured: &[IpAddr], gateway: Ipv4Addr) -> String {
    let gateway = [IpAddr::V4(gateway)];
    let host_gateway = if configured.is_empty() { &gateway } else { configured };
    let mut lines = String::new();
    for ExtraHost { name, address } in extra {
        let addresses = if address.is_some() { address.as_slice() } else { host_gateway };
        lines.extend(addresses.iter().map(|address| format!("{address}\t{name}\n")));
    }
    lines
}

/// An additional entry of `/etc/hosts`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ExtraHost {
    pub name: String,
    /// `None` stands for the host's address as seen from the container.
    pub address: Option<IpAddr>,
}

impl ExtraHost {
    /// Parses the address of an entry: an IP address, possibly in brackets, or `host-gateway`.
    pub fn new(name: &str, address: &str) -> Result<Self, Error> {
        let unbracketed =
            address.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')).unwrap_or(address);
        let address = match unbracketed.parse() {
            Ok(address) => Some(address),
            Err(_) if address == HOST_GATEWAY => None,
            Err(_) => return Err(Error::invalid(format!("invalid IP address in add-host: \"{address}\""))),
        };
        Ok(Self { name: name.to_owned(), address })
    }
}

impl FromStr for ExtraHost {
    type Err = Error;

    /// Parses a value of `--add-host`.
    fn from_str(text: &str) -> Result<Self, Error> {
        match text.split_once([':', '=']) {
            Some((name, address)) if !name.is_empty() => Self::new(name, address),
            Some(_) | None => Err(Error::invalid(format!("bad format for add-host: \"{text}\""))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn first_label_of_a_hostname_resolves_too() {
        assert_eq!(own_names("mail", ""), "mail");
        assert_eq!(own_names("mail", "test"), "mail.test mail");
        assert_eq!(own_names("mail.example.test", ""), "mail.example.test mail");
    }

    #[test]
    fn host_docker_internal_is_the_gateway_unless_it_is_defined() {
        for (extra, lines, expected) in [
            (None, "", "172.31.0.1\thost.docker.internal\n"),
            (None, "# 192.0.2.1 host.docker.internal\n", "172.31.0.1\thost.docker.internal\n"),
            (None, "192.0.2.1 host.docker.internal\n", ""),
            (Some("host.docker.internal:192.0.2.7"), "", "192.0.2.7\thost.docker.internal\n"),
        ] {
            let extra: Vec<ExtraHost> = extra.iter().map(|entry| entry.parse().unwrap()).collect();

            let added = extra_hosts(&with_host_name(&extra, lines), &[], Ipv4Addr::new(172, 31, 0, 1));

            assert_eq!(added, expected, "{lines}");
        }
    }

    #[test]
    fn extra_hosts_are_parsed() {
        let entries = ["db:192.0.2.7", "six:[fe80::1]", "up:host-gateway", "v6:::1"];
        let extra = entries.map(|entry| entry.parse().unwrap());

        let lines = extra_hosts(&extra, &[], Ipv4Addr::new(172, 31, 0, 1));

        assert_eq!(lines, "192.0.2.7\tdb\nfe80::1\tsix\n172.31.0.1\tup\n::1\tv6\n");
        let configured = ["192.0.2.1".parse().unwrap(), "2001:db8::1".parse().unwrap()];
        assert_eq!(
            extra_hosts(&extra[2..3], &configured, Ipv4Addr::LOCALHOST),
            "192.0.2.1\tup\n2001:db8::1\tup\n"
        );
        for (text, expected) in [
            ("db", "bad format for add-host: \"db\""),
            (":1.2.3.4", "bad format for add-host: \":1.2.3.4\""),
            ("db:x", "invalid IP address in add-host: \"x\""),
        ] {
            assert_eq!(text.parse::<ExtraHost>().unwrap_err().message(), expected);
        }
    }
}
