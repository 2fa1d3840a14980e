//! Helper processes of the network benchmarks, which this program runs in other network namespaces.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};

use super::comparison::interleaved_order;
use xtask::open_loop::Load;

const READ_TIMEOUT: Duration = Duration::from_secs(10);

/// A helper process.
#[derive(Debug, clap::Subcommand)]
pub enum Role {
    /// Open connections, send a request on each, and keep them idle until stdin closes
    Hold { address: SocketAddr, path: String, count: usize },
    /// Open and close so many connections to each address, interleaved; print the median and the 99th percentile of
    /// each in microseconds
    Connect { count: usize, addresses: Vec<SocketAddr> },
    /// Send an open-loop load, and print its result; both are JSON
    Load { load: String },
}

/// Runs a helper process.
pub fn run(role: &Role) -> Result<()> {
    match role {
        Role::Hold { address, path, count } => hold_connections(*address, path, *count),
        Role::Connect { count, addresses } => measure_connects(*count, addresses),
        Role::Load { load } => send_load(load),
    }
}

fn send_load(json: &str) -> Result<()> {
    let load: Load = serde_json::from_str(json).context("read the description of the load")?;
    println!("{}", serde_json::to_string(&load.run())?);
    Ok(())
}

fn hold_connections(address: SocketAddr, path: &str, count: usize) -> Result<()> {
    let connections: Vec<TcpStream> =
        (0..count).map(|_| connect_and_request(address, path)).collect::<Result<_>>()?;
    println!("{} held", connections.len());
    std::io::stdin().read_to_end(&mut Vec::new())?;
    Ok(())
}

/// Opens a connection, sends a request and reads the whole response.
fn connect_and_request(address: SocketAddr, path: &str) -> Result<TcpStream> {
    let mut stream = TcpStream::connect(address).with_context(|| format!("connect to {address}"))?;
    stream.set_read_timeout(Some(READ_TIMEOUT))?;
    write!(stream, "GET {path} HTTP/1.1\r\nHost: bench\r\n\r\n")?;
    let (mut response, mut buffer) = (Vec::new(), [0; 1024]);
    while !response.ends_with(b"hello\n") {
        let bytes = stream.read(&mut buffer).with_context(|| format!("read from {address}"))?;
        if bytes == 0 {
            bail!("{address} closed the connection");
        }
        response.extend(&buffer[..bytes]);
    }
    Ok(stream)
}

fn measure_connects(count: usize, addresses: &[SocketAddr]) -> Result<()> {
    let mut times = vec![Vec::with_capacity(count); addresses.len()];
    for round in 0..count {
        // The order changes each round, because each connection profits from the CPU caches that the one before has
        // filled.
        for index in interleaved_order(addresses.len(), round) {
            let address = addresses[index];
            let started = Instant::now();
            let stream = TcpStream::connect(address).with_context(|| format!("connect to {address}"))?;
            times[index].push(started.elapsed().as_nanos() as f64 / 1000.0);
            drop(stream);
        }
    }
    for times in &mut times {
        times.sort_by(f64::total_cmp);
        println!("{} {}", times[count / 2], times[count * 99 / 100]);
    }
    Ok(())
}
