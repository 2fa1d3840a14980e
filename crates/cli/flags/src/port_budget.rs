//! A limit on the ports that ranges expand to: `1-65535` takes seven bytes, and can be repeated.

use crate::{Result, refuse};

/// The maximum number of ports of one command or project. A request has room for about 25,000.
const PORTS_MAX: usize = 100_000;
/// A port counts once more for each multiple of this size in its definition, which is copied for each port.
const DEFINITION_BYTES: usize = 1024;

/// The number of ports that have been counted.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct PortBudget(usize);

impl PortBudget {
    /// Deducts the ports of one definition before it is expanded, or returns an error if the limit is exceeded.
    pub fn deduct(&mut self, ports: usize, definition_bytes: usize) -> Result<()> {
        self.0 = self.0.saturating_add(ports.saturating_mul(1 + definition_bytes / DEFINITION_BYTES));
        if self.0 > PORTS_MAX {
            return refuse(format!(
                "the ranges have more than {PORTS_MAX} ports in total: use smaller ranges, or the network host"
            ));
        }
        Ok(())
    }
}
