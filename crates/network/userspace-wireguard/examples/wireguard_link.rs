//! Serves a link for `cargo xtask bench net`: `wireguard_link SOCKET LINK OWN PEER`, with two host numbers.
//!
//! Host N has the endpoint 192.0.2.N:4791, the address 198.19.0.N, and a key that is not secret. The program returns
//! when the link exists; the process ends with the link.

use std::error::Error;
use std::process::ExitCode;

use userspace_wireguard::{Config, Peer, SUBCOMMAND, WireGuard, public_key};

const PORT: u16 = 4791;

fn main() -> Result<ExitCode, Box<dyn Error>> {
    let args: Vec<String> = std::env::args().skip(1).collect();
    if args == [SUBCOMMAND] {
        return Ok(userspace_wireguard::main());
    }
    let [socket, link, own, peer] = args.as_slice() else {
        return Err("usage: wireguard_link SOCKET LINK OWN PEER".into());
    };
    let (own, peer): (u8, u8) = (own.parse()?, peer.parse()?);
    let peer = Peer {
        public_key: public_key(&[peer; 32]),
        address: Some([198, 19, 0, peer].into()),
        endpoint: Some(([192, 0, 2, peer], PORT).into()),
        keepalive_seconds: 25,
    };
    let program = std::env::current_exe()?;
    let config = Config { program, build: String::new(), socket: socket.into(), link: link.clone() };
    WireGuard::new(config).configure(&[own; 32], PORT, &[peer])?;
    Ok(ExitCode::SUCCESS)
}
