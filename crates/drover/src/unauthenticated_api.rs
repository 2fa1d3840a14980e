//! Plain TCP beyond loopback gives root privileges to the network, so it has to be confirmed with `--tlsverify=false`.
//!
//! Earlier versions needed no confirmation. The addresses that a host has at its upgrade are recorded and stay allowed.

use std::path::Path;

use anyhow::{Context, bail};
use daemon::data_root::engine_id;
use file_system::atomic::SyncMode;

/// The file in the data root with the allowed addresses, one per line.
const FILE: &str = "unauthenticated-addresses";

/// Refuses addresses that are not confirmed, unless they are from before the upgrade.
pub fn check(unconfirmed: &[String], data_root: &Path) -> anyhow::Result<()> {
    if unconfirmed.is_empty() || is_of_earlier_version(data_root) {
        return Ok(());
    }
    let allowed = std::fs::read_to_string(data_root.join(FILE)).unwrap_or_default();
    match unconfirmed.iter().find(|address| !allowed.lines().any(|line| line == *address)) {
        Some(address) => bail!("{}", refusal(address)),
        None => Ok(()),
    }
}

/// Records the addresses at the first start after the upgrade. It must precede the creation of the engine id.
pub fn record(unconfirmed: &[String], data_root: &Path) -> anyhow::Result<()> {
    if unconfirmed.is_empty() || !is_of_earlier_version(data_root) {
        return Ok(());
    }
    file_system::atomic::replace(
        &data_root.join(FILE),
        unconfirmed.join("\n").as_bytes(),
        0o600,
        SyncMode::FileAndDirectory,
    )
    .context("record the addresses without authentication")
}

/// Returns the reason why an address is not served, and the remedies.
pub fn refusal(address: &str) -> String {
    format!(
        "tcp://{address} would give root privileges to whoever reaches it: use --tlsverify, or an address of \
         localhost; or confirm it with --tlsverify=false (\"tlsverify\": false)"
    )
}

fn is_of_earlier_version(data_root: &Path) -> bool {
    data_root.join("containers").exists() && !engine_id::exists(data_root)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_addresses_from_before_the_upgrade_need_no_confirmation() {
        let dir = tempfile::tempdir().unwrap();
        let (root, old, new) = (dir.path(), ["0.0.0.0:2375".to_owned()], ["0.0.0.0:2376".to_owned()]);
        assert!(check(&old, root).unwrap_err().to_string().contains("--tlsverify=false"));

        std::fs::create_dir(root.join("containers")).unwrap();
        check(&old, root).unwrap();
        record(&old, root).unwrap();
        engine_id::read_or_create(root);
        record(&new, root).unwrap();

        check(&old, root).unwrap();
        assert!(check(&new, root).is_err());
    }
}
