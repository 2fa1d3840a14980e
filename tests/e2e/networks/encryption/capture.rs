//! A capture of the packets on the link of a host.

use std::fs::File;
use std::io::Read;
use std::net::{Ipv4Addr, UdpSocket};

use crate::support::{BackgroundProcess, Lab, eventually};

const DISCARD_PORT: u16 = 9;

/// A running tcpdump.
pub struct Capture {
    address: Ipv4Addr,
    output: File,
    _process: BackgroundProcess,
}

impl Capture {
    pub fn start(lab: &Lab, host: &str, filter: &str) -> Self {
        let path = lab.host_dir(host).join("capture");
        let filter = format!("udp port {DISCARD_PORT} or ({filter})");
        let mut command = lab.command_on(host, &["tcpdump", "-lnA", "-B", "16384", "-i", "eth0", &filter]);
        let process = BackgroundProcess::start_redirected(command.stdout(File::create(&path).unwrap()));
        let mut capture =
            Self { address: lab.address(host), output: File::open(path).unwrap(), _process: process };
        capture.take();
        capture
    }

    /// Returns the headers and contents of the packets since the last call.
    pub fn take(&mut self) -> String {
        // Once this datagram is in the output, all earlier packets are.
        let end = format!("end-{}", rand::random::<u64>());
        let (socket, mut text) = (UdpSocket::bind("0.0.0.0:0").unwrap(), String::new());
        eventually("the capture is complete", || {
            socket.send_to(end.as_bytes(), (self.address, DISCARD_PORT)).unwrap();
            self.output.read_to_string(&mut text).unwrap();
            if text.contains(&end) { Ok(()) } else { Err(format!("{} bytes", text.len())) }
        });
        text
    }
}
