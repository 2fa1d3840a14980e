//! The faults of hosts, and the commands of an operator. Each has ended when the next one begins.

use std::thread;
use std::time::Duration;

use rand::Rng;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;

use crate::support::{Lab, eventually, tests_dir};

#[derive(Debug, Clone, Copy)]
pub enum Fault {
    KillHost,
    KillDaemon,
    Freeze,
    Partition,
    Drain,
    /// An empty volume with the name of the database's, on another node.
    Namesake,
    ScaleToZero,
    RemoveStack,
}

pub const FAULTS: [Fault; 8] = [
    Fault::KillHost,
    Fault::KillDaemon,
    Fault::Freeze,
    Fault::Partition,
    Fault::Drain,
    Fault::Namesake,
    Fault::ScaleToZero,
    Fault::RemoveStack,
];

pub struct Injector<'a> {
    pub lab: &'a Lab,
    /// The host on which the database has started.
    pub database: String,
    pub rng: StdRng,
}

impl Injector<'_> {
    /// Injects a fault, mostly into the host of the database, and ends it.
    pub fn inject(&mut self, fault: Fault) {
        let (lab, rng) = (self.lab, &mut self.rng);
        let other = *lab.hosts_except(&[&self.database]).choose(rng).unwrap();
        let host = if rng.random_ratio(4, 5) { self.database.as_str() } else { other };
        let managers: Vec<_> = ["m1", "m2", "m3"].into_iter().filter(|manager| *manager != host).collect();
        let manager = managers[usize::from(rng.random::<bool>())];
        let duration = Duration::from_millis(rng.random_range(0..1500));
        let fail = |begin: &str, flags: &[&str], end: &str, end_args: &[&str]| {
            lab.run_lab(begin, &[flags, &[host]].concat()).success();
            wait_until_down(lab, manager, host);
            thread::sleep(duration);
            lab.run_lab(end, end_args).success();
        };
        match fault {
            Fault::KillHost => fail("kill", &[], "start", &[host]),
            Fault::KillDaemon => fail("kill", &["--daemon"], "start", &[host]),
            Fault::Freeze => fail("pause", &[], "resume", &[host]),
            Fault::Partition => fail("partition", &[], "heal", &[]),
            Fault::Drain => {
                run(lab, manager, &format!("node update --availability drain {host}"));
                thread::sleep(duration);
                run(lab, manager, &format!("node update --availability active {host}"));
            }
            Fault::Namesake => run(lab, other, "volume create shop_data"),
            Fault::ScaleToZero => {
                run(lab, manager, "service scale --detach shop_db=0");
                thread::sleep(duration / 2);
                run(lab, manager, "service scale --detach shop_db=1");
            }
            Fault::RemoveStack => {
                remove_stack(lab, manager);
                thread::sleep(duration / 2);
                deploy(lab, manager);
            }
        }
    }
}

pub fn deploy(lab: &Lab, manager: &str) {
    let file = tests_dir().join("e2e/storage/postgres_faults/compose.yaml");
    run(lab, manager, &format!("stack deploy --detach --resolve-image never -c {} shop", file.display()));
}

fn remove_stack(lab: &Lab, manager: &str) {
    eventually("the stack is removed", || {
        // A removal can take effect although its response is lost.
        let removal = lab.drover(manager, "stack rm --detach shop");
        let services = lab.drover(manager, "service ls -q").into_result()?;
        if services.is_empty() { Ok(()) } else { Err(removal.stderr) }
    });
}

/// Repeats a command until it succeeds: the previous fault may have caused an election.
fn run(lab: &Lab, host: &str, command: &str) {
    eventually(command, || lab.drover(host, command).into_result());
}

fn wait_until_down(lab: &Lab, manager: &str, host: &str) {
    eventually(&format!("{host} is down"), || {
        let nodes = lab.nodes(manager)?;
        if nodes.get(host).is_some_and(|node| node.0 == "Down") { Ok(()) } else { Err(format!("{nodes:?}")) }
    });
}
