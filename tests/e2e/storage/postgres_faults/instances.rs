//! The instances of PostgreSQL in a lab, according to the kernel.

use std::collections::BTreeSet;
use std::fs;
use std::thread;
use std::time::Duration;

use super::Observations;
use crate::support::Lab;

const SCAN_INTERVAL: Duration = Duration::from_millis(100);

/// A container with a process of PostgreSQL.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Instance {
    host: String,
    container: String,
}

/// Reports a violation if two instances run at once, until the test ends.
pub fn watch(lab: &Lab, observations: &Observations) {
    let mut previous = BTreeSet::new();
    while !observations.has_ended() {
        let current = scan(lab);
        // One scan can find an instance that then exits, and its successor. Those in two scans ran between them.
        let concurrent: Vec<_> = current.intersection(&previous).collect();
        if concurrent.len() > 1 {
            observations.report_violation(format!("instances run at once: {concurrent:?}"));
        }
        if current.len() < 2 {
            thread::sleep(SCAN_INTERVAL);
        }
        previous = current;
    }
}

/// Returns the host of an instance.
pub fn host(lab: &Lab) -> Result<String, String> {
    scan(lab).pop_first().map(|instance| instance.host).ok_or_else(|| "no instance".to_owned())
}

fn scan(lab: &Lab) -> BTreeSet<Instance> {
    let cgroup_prefix = format!("/drover-{}-", lab.name());
    let instance = |process: fs::DirEntry| {
        let read = |file: &str| fs::read_to_string(process.path().join(file)).ok();
        read("comm").filter(|name| name == "postgres\n")?;
        read("stat").filter(|status| !status.contains(") Z "))?;
        let cgroups = read("cgroup")?;
        let (host, rest) = cgroups.split_once(&cgroup_prefix)?.1.split_once('/')?;
        let container = rest.chars().take_while(char::is_ascii_hexdigit).collect();
        Some(Instance { host: host.to_owned(), container })
    };
    fs::read_dir("/proc").unwrap().flatten().filter_map(instance).collect()
}
