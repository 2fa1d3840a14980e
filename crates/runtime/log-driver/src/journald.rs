//! The driver `journald`: the native protocol of systemd's journal.

use std::collections::BTreeMap;

use crate::address::Address;
use crate::driver::{DeliveryOptions, Protocol};
use crate::message::{Message, Part};
use crate::{Driver, Source};

const SOCKET: &str = "/run/systemd/journal/socket";

pub(crate) fn driver() -> Driver {
    Driver {
        protocol: Protocol::Journald,
        address: Address::Unix(SOCKET.into()),
        delivery: DeliveryOptions::default(),
    }
}

/// Encodes a message as a datagram.
pub(crate) fn encode(message: &Message, source: &Source) -> Vec<u8> {
    let mut fields: BTreeMap<String, String> =
        source.attributes.iter().map(|(name, value)| (field_name(name), value.clone())).collect();
    let mut set = |name: &str, value: &str| drop(fields.insert(name.to_owned(), value.to_owned()));
    set("MESSAGE", &message.text);
    set("PRIORITY", &message.severity().to_string());
    set("SYSLOG_IDENTIFIER", &source.tag);
    set("SYSLOG_TIMESTAMP", &container_log::rfc3339_nano(message.at));
    set("CONTAINER_ID", source.short_id());
    set("CONTAINER_ID_FULL", &source.id);
    set("CONTAINER_NAME", &source.name);
    set("CONTAINER_TAG", &source.tag);
    set("IMAGE_NAME", &source.image_name);
    if let Some(Part { line_id, ordinal, is_last }) = message.part {
        set("CONTAINER_PARTIAL_ID", &format!("{line_id:016x}"));
        set("CONTAINER_PARTIAL_ORDINAL", &ordinal.to_string());
        set("CONTAINER_PARTIAL_LAST", &is_last.to_string());
        if !is_last {
            set("CONTAINER_PARTIAL_MESSAGE", "true");
        }
    }
    let mut datagram = Vec::new();
    for (name, value) in fields {
        // The form with a length allows line feeds in the value.
        datagram.extend(
            [name.as_bytes(), b"\n", &(value.len() as u64).to_le_bytes(), value.as_bytes(), b"\n"].concat(),
        );
    }
    datagram
}

/// Converts a name to upper case letters, digits and underscores. A leading underscore is reserved for the journal.
fn field_name(name: &str) -> String {
    let name = name.to_ascii_uppercase().replace(|c: char| !c.is_ascii_alphanumeric(), "_");
    name.trim_start_matches('_').to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::message::tests::message;
    use crate::source::tests::source;

    #[test]
    fn attributes_become_fields_with_valid_names() {
        let datagram = encode(&message("hi"), &source());

        assert!(datagram.starts_with(b"COM_EXAMPLE_TIER\n\x03\0\0\0\0\0\0\0a\nb\nCONTAINER_ID\n"));
        assert_eq!(field_name("_.pid"), "PID");
    }
}
