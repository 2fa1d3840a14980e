//! The contents of `/etc/resolv.conf`. Servers, search domains and options each come from the container's settings, or
//! else from the daemon's, or else from the host's file.

use std::net::IpAddr;

use engine_json::container::HostConfig;
use model::Dns;

use super::{DnsServers, HostFiles};

/// The daemon's settings for name resolution in containers.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DnsDefaults {
    pub nameservers: Vec<IpAddr>,
    pub search: Vec<String>,
    pub options: Vec<String>,
    /// The addresses for `host-gateway` in `--add-host`; the container's gateway if empty.
    pub host_gateway: Vec<IpAddr>,
}

/// Returns the resolver configuration of a client.
pub(super) fn requested(config: &HostConfig) -> Dns {
    Dns {
        nameservers: config.dns.clone(),
        search: config.dns_search.clone(),
        options: config.dns_options.clone(),
    }
}

impl HostFiles {
    /// Returns `true` if containers inherit only servers on the host's loopback interface, such as that of
    /// systemd-resolved. They reach these through the embedded DNS server alone.
    pub fn has_only_loopback_dns(&self) -> bool {
        let servers = self.inherited_dns().nameservers;
        !servers.is_empty() && servers.iter().all(|server| is_loopback(server))
    }

    fn inherited_dns(&self) -> Dns {
        let DnsDefaults { nameservers, search, options, host_gateway: _ } = self.dns_defaults.clone();
        let nameservers = nameservers.iter().map(IpAddr::to_string).collect();
        complete(Dns { nameservers, search, options }, parse(&self.resolv_conf))
    }
}

/// Returns the file for a container in the host's network namespace.
pub(super) fn on_host_network(own: &Dns, host: &HostFiles) -> String {
    write(&complete(own.clone(), host.inherited_dns()))
}

/// Returns the file for a container with a network namespace of its own.
pub(super) fn on_private_network(own: &Dns, host: &HostFiles, servers: DnsServers) -> String {
    let mut inherited = host.inherited_dns();
    inherited.nameservers.retain(|server| !is_loopback(server));
    let mut dns = complete(own.clone(), inherited);
    if servers == DnsServers::Embedded {
        dns.nameservers = vec![network::RESOLVER.to_string()];
        // Names of services are then tried before the search domains.
        if !dns.options.iter().any(|option| option.contains("ndots:")) {
            dns.options.insert(0, "ndots:0".to_owned());
        }
    }
    write(&dns)
}

/// Returns the contents of `/etc/resolv.conf` for a container that uses the embedded DNS server.
pub fn resolv_conf_with_embedded_dns(config: &HostConfig, host: &HostFiles) -> String {
    on_private_network(&requested(config), host, DnsServers::Embedded)
}

fn is_loopback(server: &str) -> bool {
    server.parse().is_ok_and(|address: IpAddr| address.is_loopback())
}

fn complete(own: Dns, inherited: Dns) -> Dns {
    let or = |own: Vec<String>, inherited| if own.is_empty() { inherited } else { own };
    Dns {
        nameservers: or(own.nameservers, inherited.nameservers),
        search: or(own.search, inherited.search),
        options: or(own.options, inherited.options),
    }
}

/// Parses a `resolv.conf` as glibc does: the last `search` or `domain` counts, and `options` accumulate.
fn parse(text: &str) -> Dns {
    let mut dns = Dns::default();
    for line in text.lines() {
        let line = line.split(['#', ';']).next().unwrap_or_default();
        let mut words = line.split_whitespace().map(str::to_owned);
        match words.next().as_deref() {
            // An address with a scope names an interface of the host.
            Some("nameserver") => {
                dns.nameservers.extend(words.next().filter(|word| word.parse::<IpAddr>().is_ok()))
            }
            Some("search" | "domain") => dns.search = words.collect(),
            Some("options") => dns.options.extend(words),
            Some(_) | None => {}
        }
    }
    dns
}

fn write(dns: &Dns) -> String {
    let mut text: String = dns.nameservers.iter().map(|server| format!("nameserver {server}\n")).collect();
    if !dns.search.is_empty() && dns.search != ["."] {
        text.push_str(&format!("search {}\n", dns.search.join(" ")));
    }
    if !dns.options.is_empty() {
        text.push_str(&format!("options {}\n", dns.options.join(" ")));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOST: &str =
        "# made\nnameserver 192.0.2.1\nnameserver 127.0.0.53\nsearch host.test\noptions edns0\n";

    /// Returns a host with its file, and the daemon's settings in the same format.
    fn host(resolv_conf: &str, defaults: &str) -> HostFiles {
        let Dns { nameservers, search, options } = parse(defaults);
        let nameservers = nameservers.iter().map(|server| server.parse().unwrap()).collect();
        let dns_defaults = DnsDefaults { nameservers, search, options, host_gateway: Vec::new() };
        HostFiles { resolv_conf: resolv_conf.to_owned(), dns_defaults, ..HostFiles::default() }
    }

    #[test]
    fn each_setting_comes_from_the_container_the_daemon_or_the_host() {
        for (own, defaults, expected) in [
            ("", "", "nameserver 192.0.2.1\nsearch host.test\noptions edns0\n"),
            ("", "nameserver 192.0.2.2\nsearch .", "nameserver 192.0.2.2\noptions edns0\n"),
            (
                "nameserver 127.0.0.1\nsearch a b",
                "nameserver 192.0.2.2\nsearch c\noptions rotate",
                "nameserver 127.0.0.1\nsearch a b\noptions rotate\n",
            ),
        ] {
            assert_eq!(
                on_private_network(&parse(own), &host(HOST, defaults), DnsServers::Configured),
                expected
            );
        }
    }

    #[test]
    fn loopback_servers_stay_on_the_network_of_the_host() {
        let text = on_host_network(&parse("search ."), &host(HOST, ""));

        assert_eq!(text, "nameserver 192.0.2.1\nnameserver 127.0.0.53\noptions edns0\n");
    }

    #[test]
    fn embedded_dns_server_is_the_only_one() {
        for (own, of_host, expected) in [
            ("", "nameserver 192.0.2.1", "options ndots:0\n"),
            ("nameserver 192.0.2.9\nsearch a", "options edns0", "search a\noptions ndots:0 edns0\n"),
            ("", "options ndots:2", "options ndots:2\n"),
            (
                "",
                "search a\ndomain b # office\r\noptions edns0\noptions rotate",
                "search b\noptions ndots:0 edns0 rotate\n",
            ),
        ] {
            let text = on_private_network(&parse(own), &host(of_host, ""), DnsServers::Embedded);

            assert_eq!(text, format!("nameserver 127.0.0.11\n{expected}"));
        }
    }

    #[test]
    fn hosts_with_only_loopback_servers_are_recognized() {
        for (of_host, defaults, expected) in [
            ("nameserver 127.0.0.53\nnameserver ::1", "", true),
            ("nameserver 127.0.0.53", "nameserver 192.0.2.2", false),
            (HOST, "nameserver 127.0.0.1", true),
            (HOST, "", false),
            ("", "", false),
        ] {
            assert_eq!(host(of_host, defaults).has_only_loopback_dns(), expected, "{of_host} {defaults}");
        }
    }
}
