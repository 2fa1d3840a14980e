//! MAC addresses requested by clients.

use network::Mac;

use crate::Error;

/// Parses a MAC address; returns `None` for an empty text.
pub fn parse_mac(text: &str) -> Result<Option<Mac>, Error> {
    if text.is_empty() {
        return Ok(None);
    }
    let refuse = || Error::invalid(format!("invalid MAC address: {text}"));
    let bytes: Option<Vec<u8>> = text
        .split([':', '-'])
        .map(|byte| u8::from_str_radix(byte, 16).ok().filter(|_| byte.len() == 2))
        .collect();
    let mac: Mac = bytes.and_then(|bytes| bytes.try_into().ok()).ok_or_else(refuse)?;
    // An interface cannot have a multicast address or the zero address.
    if mac[0] & 1 == 1 || mac == [0; 6] { Err(refuse()) } else { Ok(Some(mac)) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mac_addresses_are_parsed() {
        for (text, mac) in [
            ("", Ok(None)),
            ("02:42:0a:00:00:05", Ok(Some([2, 0x42, 10, 0, 0, 5]))),
            ("02-42-0A-00-00-05", Ok(Some([2, 0x42, 10, 0, 0, 5]))),
            ("02:42:0a:00:00", Err("invalid MAC address: 02:42:0a:00:00")),
            ("01:42:0a:00:00:05", Err("invalid MAC address: 01:42:0a:00:00:05")),
            ("0x:42:0a:00:00:05", Err("invalid MAC address: 0x:42:0a:00:00:05")),
        ] {
            assert_eq!(
                parse_mac(text).map_err(|error| error.message().to_owned()),
                mac.map_err(str::to_owned)
            );
        }
    }
}
