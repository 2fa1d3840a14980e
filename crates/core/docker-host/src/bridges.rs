//! The addresses of dockerd's bridges in its database of networks.
//!
//! The database is a bbolt file, which dockerd locks. Its values are contiguous JSON, so that a search finds them
//! without a lock and without a reader for its pages.

use std::fs::File;
use std::io::Read;
use std::net::Ipv4Addr;
use std::path::Path;

/// The key of the address in the configuration of the bridge driver.
const KEY: &str = r#""AddressIPv4":""#;
const SEARCHED_BYTES_MAX: u64 = 32 << 20;

pub(crate) fn read(database: &Path) -> Vec<(Ipv4Addr, u8)> {
    let mut bytes = Vec::new();
    // Drover starts even if the file cannot be read, and still avoids the bridges that exist.
    let _partly_read =
        File::open(database).and_then(|file| file.take(SEARCHED_BYTES_MAX).read_to_end(&mut bytes));
    search(&String::from_utf8_lossy(&bytes))
}

fn search(text: &str) -> Vec<(Ipv4Addr, u8)> {
    text.split(KEY).skip(1).filter_map(|rest| parse_address(rest.split_once('"')?.0)).collect()
}

pub(crate) fn parse_address(text: &str) -> Option<(Ipv4Addr, u8)> {
    let (address, prefix) = text.split_once('/')?;
    Some((address.parse().ok()?, prefix.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_complete_addresses_of_bridges_are_found() {
        let text = r#"{"AddressIPv4":"172.18.0.1/16","Addr":"10.0.0.2/24"}{"AddressIPv4":""}{"AddressIPv4":"10.1.0.1/2"#;

        assert_eq!(search(text), [(Ipv4Addr::new(172, 18, 0, 1), 16)]);
    }
}
