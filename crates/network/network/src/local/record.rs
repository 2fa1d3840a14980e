//! The stored attachments of containers to local networks, one text file per container.

use std::path::Path;

use crate::record::{self, format_mac, format_port, parse_mac, parse_port};
use crate::{
    Error, HostPort, InterfaceOptions, InterfaceSysctl, Ipv6Interface, LocalAttachmentStatus, LocalInterface,
};

/// A container's present attachment and its requested ports.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct LocalRecord {
    pub(crate) attachment: LocalAttachmentStatus,
    /// As requested: a port of 0 stands for one that the kernel chose.
    pub(crate) requested_ports: Vec<HostPort>,
}

impl LocalRecord {
    /// Writes the record atomically.
    pub(crate) fn write(&self, path: &Path) -> Result<(), Error> {
        record::write_text(path, &self.to_text())
    }

    /// Reads a record; `None` if there is none.
    pub(crate) fn read(path: &Path) -> Result<Option<LocalRecord>, Error> {
        record::read_as(path, LocalRecord::from_text)
    }

    fn to_text(&self) -> String {
        let LocalAttachmentStatus { interfaces, default_route_network, host_ports } = &self.attachment;
        let mut lines = Vec::new();
        for LocalInterface { network, name, address, prefix, gateway, ipv6, mac, options } in interfaces {
            let mac = format_mac(*mac);
            lines.push(format!("on {network} {name} {address} {prefix} {gateway} {mac}\n"));
            if let Some(Ipv6Interface { address, gateway }) = ipv6 {
                let gateway = gateway.map(|gateway| format!(" {gateway}")).unwrap_or_default();
                lines.push(format!("ipv6 {address}{gateway}\n"));
            }
            lines.extend(options.link_local.iter().map(|address| format!("link-local {address}\n")));
            lines.extend(options.sysctls.iter().map(|sysctl| format!("sysctl {sysctl}\n")));
        }
        lines.extend(default_route_network.iter().map(|network| format!("out {network}\n")));
        let ports = self.requested_ports.iter().zip(host_ports);
        lines.extend(ports.map(|(requested, assigned)| format_port(requested, assigned)));
        lines.push("end\n".to_owned());
        lines.concat()
    }

    fn from_text(text: &str) -> Option<LocalRecord> {
        let mut record = LocalRecord::default();
        for line in text.lines() {
            let fields: Vec<_> = line.split(' ').collect();
            match fields[..] {
                ["end"] => return Some(record),
                ["on", network, name, address, prefix, gateway, mac] => {
                    record.attachment.interfaces.push(LocalInterface {
                        network: network.to_owned(),
                        name: name.to_owned(),
                        address: address.parse().ok()?,
                        prefix: prefix.parse().ok()?,
                        gateway: gateway.parse().ok()?,
                        ipv6: None,
                        mac: parse_mac(mac)?,
                        options: InterfaceOptions::default(),
                    });
                }
                // These lines belong to the interface before them.
                ["ipv6", address, ref gateway @ ..] => {
                    let gateway = gateway.first().map(|gateway| gateway.parse()).transpose().ok()?;
                    let ipv6 = Ipv6Interface { address: address.parse().ok()?, gateway };
                    record.attachment.interfaces.last_mut()?.ipv6 = Some(ipv6);
                }
                ["link-local", address] => {
                    record.attachment.interfaces.last_mut()?.options.link_local.push(address.parse().ok()?);
                }
                ["sysctl", sysctl] => {
                    record
                        .attachment
                        .interfaces
                        .last_mut()?
                        .options
                        .sysctls
                        .push(InterfaceSysctl::parse(sysctl)?);
                }
                ["out", network] => record.attachment.default_route_network = Some(network.to_owned()),
                ["port", ref port @ ..] => {
                    let (requested, assigned) = parse_port(port)?;
                    record.requested_ports.push(requested);
                    record.attachment.host_ports.push(assigned);
                }
                _ => return None,
            }
        }
        // The last line is missing: the file is truncated.
        None
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;
    use crate::Protocol;

    #[test]
    fn records_round_trip_and_invalid_records_are_refused() {
        let requested = HostPort {
            host_ip: std::net::Ipv6Addr::LOCALHOST.into(),
            published: 0,
            target: 80,
            protocol: Protocol::Tcp,
        };
        let interface = LocalInterface {
            network: "n1".into(),
            name: "eth0".into(),
            address: Ipv4Addr::new(172, 18, 0, 2),
            prefix: 16,
            gateway: Ipv4Addr::new(172, 18, 0, 1),
            ipv6: Some(Ipv6Interface {
                address: "fd00::2/64".parse().unwrap(),
                gateway: "fd00::1".parse().ok(),
            }),
            mac: [2, 0x42, 172, 18, 0, 2],
            options: InterfaceOptions {
                link_local: vec!["169.254.0.7".parse().unwrap()],
                sysctls: vec![InterfaceSysctl::parse("net.ipv4.conf.IFNAME.forwarding=0").unwrap()],
            },
        };
        let attachment = LocalAttachmentStatus {
            interfaces: vec![interface],
            default_route_network: Some("n1".into()),
            host_ports: vec![HostPort { published: 40000, ..requested }],
        };
        let record = LocalRecord { attachment, requested_ports: vec![requested] };
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("c1");

        record.write(&path).unwrap();

        assert_eq!(LocalRecord::read(&path).unwrap(), Some(record.clone()));
        let text = record.to_text();
        for length in 0..text.len() - 1 {
            assert_eq!(LocalRecord::from_text(&text[..length]), None, "{length}");
        }
        assert_eq!(LocalRecord::read(&dir.path().join("c2")).unwrap(), None);
    }
}
