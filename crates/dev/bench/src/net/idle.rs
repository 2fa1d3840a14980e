//! Memory per idle keep-alive connection.

use anyhow::{Context, Result};

use super::NetEnvironment;
use super::processes::InteractiveProcess;
use super::testbed::{Capacity, DataPath, Proxy, SMALL, Testbed};
use crate::memory;

const CONNECTIONS: usize = 4000;
/// A few connections, so that one-time allocations are not counted.
const BASELINE_CONNECTIONS: usize = 50;

const PATHS: [DataPath; 5] = [
    DataPath::DroverTcp,
    DataPath::HaproxyTcp,
    DataPath::DroverHttp,
    DataPath::HaproxyHttp,
    DataPath::NginxHttp,
];

/// Measures the memory of idle connections, and prints a table.
///
/// Some proxies preallocate memory for their maximum of connections. The baseline is therefore a proxy of the same
/// kind with a small maximum.
pub fn measure(environment: &NetEnvironment) -> Result<()> {
    let testbed = Testbed::new(environment)?;
    println!(
        "\nmemory of {CONNECTIONS} idle connections after one request each, compared with a proxy configured for few"
    );
    println!("  {:<26} {:>16} {:>18}", "", "per connection", "the whole process");
    for data_path in PATHS {
        let baseline = measure_memory(&testbed, data_path, Capacity::Small, BASELINE_CONNECTIONS)?;
        let full = measure_memory(&testbed, data_path, Capacity::Full, CONNECTIONS)?;
        let per_connection = full.saturating_sub(baseline) / CONNECTIONS as u64;
        let mebibytes = full as f64 / f64::from(1 << 20);
        println!(
            "  {:<26} {:>16} {:>18}",
            data_path.name(),
            format!("{per_connection} B"),
            format!("{mebibytes:.1} MiB")
        );
    }
    Ok(())
}

/// Returns the memory of a proxy with `count` idle connections, in bytes.
fn measure_memory(
    testbed: &Testbed<'_>,
    data_path: DataPath,
    capacity: Capacity,
    count: usize,
) -> Result<u64> {
    let proxy = testbed.start(data_path, capacity)?;
    let mut command = testbed.client.command(std::env::current_exe().context("find this program")?);
    command.args(["role", "hold", &data_path.address(), SMALL, &count.to_string()]);
    let mut client = InteractiveProcess::start(&mut command)?;
    client.read_line()?;
    Ok(proxy.as_ref().map(Proxy::id).map_or(0, memory::process_tree_pss))
}
