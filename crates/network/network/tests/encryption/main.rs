//! Overlays through the tunnel on the real kernel, each host a network namespace.
//!
//! The tests use the kernel's WireGuard if it has one. Otherwise this program is also the process that serves the link.

#![allow(clippy::unwrap_used, reason = "a failed unwrap is a failed test")]

mod faults;
mod pair;
#[path = "../hosts/support.rs"]
#[allow(dead_code, reason = "shared with the other tests of hosts")]
mod support;
mod switch;

use std::process::ExitCode;

use support::Lab;

macro_rules! tests {
    ($($test:path,)*) => { &[$((stringify!($test), $test)),*] };
}

const TESTS: &[harness::Test<Lab>] = tests![
    switch::connection_survives_each_step_of_switching_on_and_off,
    switch::connection_survives_the_switch_between_ipv6_addresses,
    switch::connection_survives_new_keys_and_a_new_daemon,
    switch::probes_fail_while_a_firewall_drops_wireguard_or_the_vxlan_in_it,
    switch::port_in_use_is_reported_and_retried,
    switch::overlays_in_the_tunnel_adapt_to_the_path,
    faults::damaged_tunnel_leaks_nothing_and_is_repaired,
    faults::only_vxlan_of_peers_passes,
    faults::clear_text_is_dropped_without_nftables,
    faults::policies_of_the_host_are_kept,
    faults::phase_and_keys_survive_a_reboot_but_not_leaving,
    faults::thousands_of_peers_are_configured,
];

fn main() -> ExitCode {
    let args: Vec<String> = std::env::args().skip(1).collect();
    if args.first().is_some_and(|first| first == userspace_wireguard::SUBCOMMAND) {
        return userspace_wireguard::main();
    }
    harness::run(TESTS, &args, |test| test(&Lab::new(2, 1500)))
}
