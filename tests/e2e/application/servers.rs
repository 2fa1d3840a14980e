//! The steps in which an administrator adds, loses or retires a server. The manager stays.

use super::cluster::{Cluster, MANAGER};
use super::step::ServerChange;
use super::team::require_success;
use super::violation::Violation;
use super::visitors::Visitors;
use crate::support::{drover, eventually_prints};

pub struct Administrator<'a> {
    pub cluster: &'a Cluster,
    pub transcript: &'a mut Vec<String>,
}

impl Administrator<'_> {
    /// Changes a server, and its DNS record by hand.
    pub fn change_server(&mut self, change: ServerChange, visitors: Visitors) -> Result<(), Violation> {
        if change == ServerChange::Add {
            let host = self.cluster.spare_host();
            self.join(host)?;
            visitors.wait_for_page(self.cluster.lab.address(host))?;
            self.cluster.dns_records.insert(self.cluster.lab.address(host));
            return Ok(());
        }
        let host = self.worker_with_most_data()?;
        self.cluster.dns_records.remove(self.cluster.lab.address(&host));
        if change == ServerChange::Lose {
            self.cluster.power_off(&[&host]);
            let state = format!("node inspect --format {{{{.Status.State}}}} {host}");
            eventually_prints(&["down"], || self.cluster.administer(&state));
            self.run(MANAGER, "backup restore --all")?;
        }
        self.run(MANAGER, &format!("node retire --yes --balancer-delay 0s {host}"))?;
        if change == ServerChange::Retire {
            self.cluster.power_off(&[&host]);
        }
        self.cluster.start_empty(&[&host]);
        Ok(())
    }

    /// Restores the cluster on its empty hosts, as the manual says.
    pub fn restore_cluster(&mut self) -> Result<(), Violation> {
        let (address, target) = (self.cluster.lab.address(MANAGER), self.cluster.target_arguments());
        self.run(MANAGER, &format!("swarm init --advertise-addr {address} --restore {target}"))?;
        for host in self.cluster.workers() {
            self.join(host)?;
        }
        self.run(MANAGER, "backup restore --all")?;
        self.run(MANAGER, "backup resume").map(drop)
    }

    fn join(&mut self, host: &str) -> Result<(), Violation> {
        let (token, address) =
            (self.run(MANAGER, "swarm join-token -q worker")?, self.cluster.lab.address(MANAGER));
        self.run(host, &format!("swarm join --token {} {address}", token.trim())).map(drop)
    }

    fn worker_with_most_data(&mut self) -> Result<String, Violation> {
        let nodes = self.run(MANAGER, "volume ls --all-nodes --format {{.Node}}")?;
        let volume_count = |host: &&str| nodes.lines().filter(|node| node == host).count();
        let host = self.cluster.workers().into_iter().max_by_key(volume_count);
        Ok(host.expect("the scenario has a worker").to_owned())
    }

    pub fn run(&mut self, host: &str, args: &str) -> Result<String, Violation> {
        self.transcript.push(format!("  {host}$ drover {args}"));
        let output = self.cluster.lab.run_program(host, drover().to_str().unwrap(), args);
        if args.starts_with("node retire") || !output.is_success() {
            let printed = output.stdout.lines().chain(output.stderr.lines());
            self.transcript.extend(printed.map(|line| format!("    {line}")));
        }
        require_success(&output).map(|()| output.stdout)
    }
}
