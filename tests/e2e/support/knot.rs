//! Knot, as the primary name server of the zone `shop.test`.

use std::fs;

use super::{BackgroundProcess, Lab, add_name, eventually};

/// A name server on port 53 of a host.
pub struct Knot<'a> {
    lab: &'a Lab,
    host: &'a str,
    _process: BackgroundProcess,
}

impl<'a> Knot<'a> {
    /// The TSIG key `drover`.
    pub const KEY: &'static str = "MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWYwMTIz";

    /// Serves the zone with these lines, and lets the key update records of these types, such as `A, AAAA`.
    pub fn start(lab: &'a Lab, host: &'a str, lines: &str, types: &str) -> Self {
        let (dir, address, key) = (lab.host_dir(host).display().to_string(), lab.address(host), Self::KEY);
        let zone = format!("$TTL 60\n@ SOA ns ops 1 60 60 60 60\n@ NS ns\nns A {address}\n{lines}\n");
        let config = format!(
            "server:\n  listen: {address}@53\n  rundir: /run\ndatabase:\n  storage: {dir}\n\
             log:\n  - target: {dir}/knot.log\n    any: info\n\
             key:\n  - id: drover\n    algorithm: hmac-sha256\n    secret: {key}\n\
             acl:\n  - id: drover\n    key: drover\n    action: update\n    update-type: [{types}]\n\
             zone:\n  - domain: shop.test\n    file: {dir}/zone\n    acl: drover\n"
        );
        fs::write(format!("{dir}/zone"), zone).unwrap();
        fs::write(format!("{dir}/knot.conf"), config).unwrap();
        add_name(lab, "ns.shop.test", address);
        let process =
            BackgroundProcess::start(lab.command_on(host, &["knotd", "-c", &format!("{dir}/knot.conf")]));
        let knot = Self { lab, host, _process: process };
        eventually("Knot has its zone", || knot.read(""));
        knot
    }

    /// Returns the lines of the zone, or those that `OWNER [TYPE]` selects.
    pub fn read(&self, selection: &str) -> Result<String, String> {
        self.lab
            .run_program(self.host, "knotc", &format!("-s /run/knot.sock zone-read shop.test {selection}"))
            .into_result()
    }

    /// Returns the settings of a provider for this server, separated by spaces.
    pub fn provider(&self, key: &str) -> String {
        format!("provider=rfc2136 server={} key_name=drover key_secret={key}", self.lab.address(self.host))
    }
}
