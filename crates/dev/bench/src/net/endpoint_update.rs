//! Endpoint updates: the time until a node that has received a new replica accepts connections to it.

use anyhow::{Context, Result};

use super::NetEnvironment;
use super::processes::InteractiveProcess;
use super::virtual_ip::HostPair;

/// Initial numbers of replicas.
const REPLICAS: [usize; 2] = [10, 1000];
/// Containers of the node that use the service.
const CONTAINERS: usize = 10;
const CHANGES: usize = 50;

/// Measures endpoint updates, and prints a table.
pub fn measure(environment: &NetEnvironment) -> Result<()> {
    let mut pair = HostPair::new(environment)?;
    for number in 2..=CONTAINERS {
        pair.network.request(&format!("attach client{number} 10.0.2.{number}"))?;
    }
    println!("\none replica added: until the node has applied it; {CHANGES} changes");
    println!("  {:<46} {:>12} {:>12}", "", "median", "p99");
    for replicas in REPLICAS {
        pair.network.request(&format!("balance {replicas}"))?;
        let times = (1..=CHANGES).map(|added| pair.network.request(&format!("balance {}", replicas + added)));
        let title = format!("virtual IP of {replicas}, {CONTAINERS} containers");
        print(&title, times.collect::<Result<_>>()?)?;
    }
    for replicas in REPLICAS {
        let addresses: Vec<String> = (0..replicas + CHANGES).map(address).collect();
        let mut command = pair.hosts[0].command(environment.proxy());
        command.args(["2", "8000", "bytes"]).args(&addresses[..replicas]);
        let mut proxy = InteractiveProcess::start(&mut command)?;
        let times = addresses[replicas..].iter().map(|address| proxy.request(address));
        print(&format!("published port of {replicas}"), times.collect::<Result<_>>()?)?;
    }
    Ok(())
}

fn address(number: usize) -> String {
    format!("10.0.{}.{}:80", 64 + number / 256, number % 256)
}

fn print(title: &str, times: Vec<String>) -> Result<()> {
    let read = |time: &String| time.parse::<f64>().with_context(|| format!("read a time: {time}"));
    let mut times = times.iter().map(read).collect::<Result<Vec<_>>>()?;
    times.sort_by(f64::total_cmp);
    let percentile = |percent: usize| {
        format!("{:.2} ms", times[(times.len() * percent / 100).min(times.len() - 1)] / 1000.0)
    };
    println!("  {title:<46} {:>12} {:>12}", percentile(50), percentile(99));
    Ok(())
}
