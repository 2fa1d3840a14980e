//! Throughput of VXLAN over WireGuard in user space, compared with the same VXLAN over `wireguard-go`.

use std::path::Path;

use anyhow::Result;

use super::comparison::{Series, interleaved_order};
use super::hosts::Host;
use super::overlay::{serve, transfer};
use super::{NetEnvironment, mount_tmpfs};

/// The name of each path, and the first three bytes of the addresses below its VXLAN.
const PATHS: [(&str, &str); 3] =
    [("drover", "198.19.0"), ("wireguard-go", "198.19.1"), ("no encryption", "192.0.2")];

/// Measures the throughput of each path, and prints a table.
pub fn measure(environment: &NetEnvironment) -> Result<()> {
    // The control sockets of `wireguard-go`.
    mount_tmpfs(Path::new("/run/wireguard"))?;
    let (one, two) = (Host::new("one")?, Host::new("two")?);
    one.connect(("u0", "192.0.2.1/24"), &two, ("u0", "192.0.2.2/24"))?;
    one.shell(&format!(
        "cd {}; umask 077; wg genkey > key1; wg genkey > key2",
        environment.work_dir.display()
    ))?;
    create_links(environment, &one, 1)?;
    create_links(environment, &two, 2)?;
    let _server = serve(&two.path())?;
    let mut rates: [Series; PATHS.len()] = Default::default();
    for index in (0..environment.rounds).flat_map(|round| interleaved_order(PATHS.len(), round)) {
        rates[index].add(transfer(&one.path(), &format!("10.9.{index}.2"), environment.seconds)?);
    }
    println!("\nVXLAN over WireGuard in user space, one TCP stream; iperf3");
    println!("  {:<26} {:>10} {:>20}", "", "Gbit/s", "of wireguard-go");
    for ((name, _), rate) in PATHS.iter().zip(&rates) {
        println!("  {name:<26} {:>10.2} {:>20.2}", rate.median(), rate.ratio(&rates[1]));
    }
    // The processes end with their links.
    one.shell("ip link delete dwg0; ip link delete go1")?;
    two.shell("ip link delete dwg0; ip link delete go2").map(drop)
}

/// Creates both tunnels on host 1 or 2, with the same MTU and queue, and a VXLAN link for each path.
fn create_links(environment: &NetEnvironment, host: &Host, own: u8) -> Result<()> {
    let (dir, programs, peer) = (environment.work_dir.display(), environment.programs.display(), 3 - own);
    host.shell(&format!(
        "cd {dir}
         {programs}/wireguard_link control{own} dwg0 {own} {peer} 2> log{own} || {{ cat log{own} >&2; exit 1; }}
         ip addr add 198.19.0.{own}/24 dev dwg0; ip link set dwg0 mtu 1440 up
         wireguard-go go{own}
         wg set go{own} listen-port 4792 private-key key{own} \
            peer $(wg pubkey < key{peer}) endpoint 192.0.2.{peer}:4792 allowed-ips 198.19.1.{peer}/32
         ip addr add 198.19.1.{own}/24 dev go{own}; ip link set go{own} mtu 1440 txqueuelen 4096 up"
    ))?;
    for (index, (_, prefix)) in PATHS.iter().enumerate() {
        host.shell(&format!(
            "ip link add vx{index} mtu 1390 type vxlan id 7{index} dstport 4789 noudpcsum \
                local {prefix}.{own} remote {prefix}.{peer}
             ip addr add 10.9.{index}.{own}/24 dev vx{index}; ip link set vx{index} up"
        ))?;
    }
    Ok(())
}
