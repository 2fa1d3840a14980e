//! Keeps the daemon and the processes that carry traffic working while containers exhaust the memory of the host.

use std::{fs, io};

const OOM_SCORE_ADJ: &str = "/proc/self/oom_score_adj";
/// As in `drover.service`. A process that has leaked half of the host's memory can still be killed.
const ADJUSTMENT: &str = "-500";

/// Protects the calling process as far as its capabilities allow.
pub fn protect_process() {
    if let Err(error) = lower_oom_score() {
        tracing::info!(%error, "cannot lower the OOM score: the kernel may kill this process before containers");
    }
    if let Err(error) = daemon::resident_memory::lock_binary() {
        tracing::info!(%error, "cannot lock the binary in memory: this process may stall when memory runs out");
    }
}

/// Sets the adjustment, unless the service manager has chosen one. Shims inherit it, and set that of their containers.
fn lower_oom_score() -> io::Result<()> {
    if fs::read_to_string(OOM_SCORE_ADJ)?.trim() == "0" {
        fs::write(OOM_SCORE_ADJ, ADJUSTMENT)?;
    }
    Ok(())
}
