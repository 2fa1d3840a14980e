//! The stored attachments of containers, one text file per container.

use std::fs;
use std::io;
use std::net::{IpAddr, Ipv4Addr};
use std::path::Path;

use file_system::atomic::SyncMode;

use crate::{Attachment, Bridge, Error, HostPort, Mac, OverlayAddress, Protocol, Resolver, Uplink};

/// A container's attachment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct AttachmentRecord {
    pub(crate) uplink: Uplink,
    pub(crate) bridge_address: Option<Ipv4Addr>,
    pub(crate) overlays: Vec<OverlayAddress>,
    /// As requested and as bound; they differ where the kernel chose the port.
    pub(crate) host_ports: Vec<(HostPort, HostPort)>,
    /// Set if DNS queries are redirected to the daemon's sockets.
    pub(crate) resolver: Option<Resolver>,
}

impl AttachmentRecord {
    /// Returns `true` if the container has the requested attachment.
    pub(crate) fn answers(&self, attachment: &Attachment, uplink: Uplink) -> bool {
        let Attachment { overlays, egress, host_ports } = attachment;
        self.overlays == *overlays
            && self.uplink == uplink
            && self.bridge_address.is_some() == (*egress || !host_ports.is_empty())
            && self.host_ports.iter().map(|(requested, _)| requested).eq(host_ports)
    }

    /// Writes the record atomically.
    pub(crate) fn write(&self, path: &Path) -> Result<(), Error> {
        write_text(path, &self.to_text())
    }

    /// Reads a record; `None` if there is none.
    pub(crate) fn read(path: &Path) -> Result<Option<AttachmentRecord>, Error> {
        read_as(path, AttachmentRecord::from_text)
    }

    /// Removes a record; idempotent.
    pub(crate) fn remove(path: &Path) -> Result<(), Error> {
        file_system::ignore_not_found(fs::remove_file(path)).map_err(Error::file("remove", path))
    }

    fn to_text(&self) -> String {
        let mut lines = Vec::new();
        let Uplink { bridge, mac } = self.uplink;
        lines.push(format!("on {}\n", bridge.record_name()));
        lines.extend(mac.map(|mac| format!("mac {}\n", format_mac(mac))));
        lines.extend(self.bridge_address.map(|address| format!("bridge {address}\n")));
        for OverlayAddress { network_id, address, prefix, mac } in &self.overlays {
            let mac = format_mac(*mac);
            lines.push(format!("overlay {network_id} {address} {prefix} {mac}\n"));
        }
        lines.extend(self.host_ports.iter().map(|(requested, assigned)| format_port(requested, assigned)));
        if let Some(Resolver { servers }) = &self.resolver {
            let servers: String = servers.iter().map(|server| format!(" {server}")).collect();
            lines.push(format!("resolver{servers}\n"));
        }
        lines.push("end\n".to_owned());
        lines.concat()
    }

    fn from_text(text: &str) -> Option<AttachmentRecord> {
        // Records of earlier versions have no `on` line, as there was only one bridge.
        let uplink = Uplink::default();
        let mut record = AttachmentRecord {
            uplink,
            bridge_address: None,
            overlays: Vec::new(),
            host_ports: Vec::new(),
            resolver: None,
        };
        for line in text.lines() {
            let fields: Vec<_> = line.split(' ').collect();
            match fields[..] {
                ["end"] => return Some(record),
                ["on", bridge] => record.uplink.bridge = Bridge::from_record_name(bridge)?,
                ["mac", mac] => record.uplink.mac = Some(parse_mac(mac)?),
                ["bridge", address] => record.bridge_address = Some(address.parse().ok()?),
                ["overlay", network, address, prefix, mac] => record.overlays.push(OverlayAddress {
                    network_id: network.to_owned(),
                    address: address.parse().ok()?,
                    prefix: prefix.parse().ok()?,
                    mac: parse_mac(mac)?,
                }),
                ["port", ref port @ ..] => record.host_ports.push(parse_port(port)?),
                ["resolver", ref servers @ ..] => {
                    let servers = servers.iter().map(|server| server.parse::<IpAddr>().ok());
                    record.resolver = Some(Resolver { servers: servers.collect::<Option<_>>()? });
                }
                _ => return None,
            }
        }
        // The last line is missing: the file is truncated.
        None
    }
}

/// Writes a file atomically, by renaming a temporary one.
pub(crate) fn write_text(path: &Path, text: &str) -> Result<(), Error> {
    // An id never starts with a dot, so the temporary file is never read as a record.
    file_system::atomic::replace(path, text.as_bytes(), 0o666, SyncMode::None)
        .map_err(|error| Error::file("write", path)(error.source))
}

/// Reads a file in a format; `None` if there is no file.
pub(crate) fn read_as<T>(path: &Path, parse: impl FnOnce(&str) -> Option<T>) -> Result<Option<T>, Error> {
    let text = match fs::read_to_string(path) {
        Ok(text) => text,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(Error::file("read", path)(error)),
    };
    let unknown = || io::Error::new(io::ErrorKind::InvalidData, "its format is unknown to this version");
    parse(&text).map(Some).ok_or_else(|| Error::file("read", path)(unknown()))
}

/// Returns the line of a port as requested and as bound.
pub(crate) fn format_port(requested: &HostPort, assigned: &HostPort) -> String {
    let HostPort { host_ip, published, target, protocol } = assigned;
    format!("port {host_ip} {} {published} {target} {}\n", requested.published, protocol.name())
}

/// Parses the words after `port` in such a line.
pub(crate) fn parse_port(fields: &[&str]) -> Option<(HostPort, HostPort)> {
    let [host_ip, requested, published, target, protocol] = fields else { return None };
    let assigned = HostPort {
        host_ip: host_ip.parse().ok()?,
        published: published.parse().ok()?,
        target: target.parse().ok()?,
        protocol: Protocol::from_name(protocol)?,
    };
    Some((HostPort { published: requested.parse().ok()?, ..assigned }, assigned))
}

pub(crate) fn format_mac(mac: Mac) -> String {
    mac.map(|byte| format!("{byte:02x}")).join(":")
}

pub(crate) fn parse_mac(text: &str) -> Option<Mac> {
    let bytes: Option<Vec<u8>> = text.split(':').map(|byte| u8::from_str_radix(byte, 16).ok()).collect();
    bytes?.try_into().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sample() -> AttachmentRecord {
        let requested = HostPort {
            host_ip: Ipv4Addr::UNSPECIFIED.into(),
            published: 0,
            target: 80,
            protocol: Protocol::Tcp,
        };
        AttachmentRecord {
            uplink: Uplink { bridge: Bridge::Open, mac: Some([2, 0, 0, 0, 0, 7]) },
            bridge_address: Some(Ipv4Addr::new(172, 31, 0, 2)),
            overlays: vec![OverlayAddress {
                network_id: "n1".into(),
                address: Ipv4Addr::new(10, 0, 0, 5),
                prefix: 24,
                mac: [2, 0x42, 10, 0, 0, 5],
            }],
            host_ports: vec![(requested, HostPort { published: 40000, ..requested })],
            resolver: Some(Resolver { servers: vec!["192.0.2.1".parse().unwrap(), "::1".parse().unwrap()] }),
        }
    }

    #[test]
    fn record_round_trips() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("c1");

        sample().write(&path).unwrap();

        assert_eq!(AttachmentRecord::read(&path).unwrap(), Some(sample()));
        AttachmentRecord::remove(&path).unwrap();
        AttachmentRecord::remove(&path).unwrap();
        assert_eq!(AttachmentRecord::read(&path).unwrap(), None);
        fs::write(&path, "bridge 172.31.0.2\n").unwrap();
        assert!(matches!(AttachmentRecord::read(&path), Err(Error::File { .. })));
    }

    #[test]
    fn truncated_or_invalid_record_is_refused() {
        let text = sample().to_text();
        for length in 0..text.len() - 1 {
            assert_eq!(AttachmentRecord::from_text(&text[..length]), None, "{length}");
        }
        assert_eq!(AttachmentRecord::from_text("bridge x\nend\n"), None);
        assert_eq!(AttachmentRecord::from_text("wat\nend\n"), None);
    }

    #[test]
    fn ephemeral_port_matches_a_request_for_any_port() {
        let record = sample();
        let mut attachment = Attachment {
            overlays: record.overlays.clone(),
            egress: true,
            host_ports: record.host_ports.iter().map(|(requested, _)| *requested).collect(),
        };

        assert!(record.answers(&attachment, record.uplink));
        assert!(!record.answers(&attachment, Uplink::default()));
        attachment.host_ports[0].published = 40000;
        assert!(!record.answers(&attachment, record.uplink));
    }
}
