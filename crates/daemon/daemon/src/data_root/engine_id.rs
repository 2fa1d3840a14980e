//! The id of this engine, by which tools tell hosts apart. It is independent of the hostname and of clusters.

use std::path::Path;

use file_system::atomic::SyncMode;

/// The file in the data root, named as Docker's.
const FILE: &str = "engine-id";

/// Returns `true` if a daemon has given this data root an id.
pub fn exists(data_root: &Path) -> bool {
    read(data_root).is_some()
}

/// Returns the id, and creates it at the first start. If it cannot be stored, it lasts until the daemon ends.
pub fn read_or_create(data_root: &Path) -> String {
    read(data_root).unwrap_or_else(|| {
        let id = uuid_v4(rand::random());
        if let Err(error) = file_system::atomic::replace(
            &data_root.join(FILE),
            id.as_bytes(),
            0o600,
            SyncMode::FileAndDirectory,
        ) {
            tracing::warn!(error = &error as &dyn std::error::Error, "cannot store the id of this engine");
        }
        id
    })
}

fn read(data_root: &Path) -> Option<String> {
    let text = std::fs::read_to_string(data_root.join(FILE)).ok()?;
    Some(text.trim().to_owned()).filter(|id| !id.is_empty())
}

/// Formats random bits as a UUID of version 4 (RFC 9562).
fn uuid_v4(random: u128) -> String {
    let hex = format!("{:032x}", random & !(0xf << 76 | 0x3 << 62) | 0x4 << 76 | 0x2 << 62);
    [&hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..]].join("-")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_data_root_keeps_its_own_id() {
        let [one, other] = [(); 2].map(|()| tempfile::tempdir().unwrap());

        let id = read_or_create(one.path());

        assert_eq!(read_or_create(one.path()), id);
        assert_ne!(read_or_create(other.path()), id);
    }

    #[test]
    fn ids_have_version_and_variant() {
        assert_eq!(uuid_v4(0), "00000000-0000-4000-8000-000000000000");
        assert_eq!(uuid_v4(u128::MAX), "ffffffff-ffff-4fff-bfff-ffffffffffff");
    }
}
