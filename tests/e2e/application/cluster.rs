//! The lab that scenarios share: a cluster without settings, stand-in images, and a target for backups.

use std::collections::BTreeSet;
use std::fs;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU16, Ordering};
use std::sync::{Arc, RwLock};

use tempfile::TempDir;

use super::project::Stack;
use crate::support::{CommandOutput, Lab, drover, eventually, profile_dir};

pub const MANAGER: &str = "m1";
pub const REGISTRY: &str = "localhost:5000";

/// The images, with the last lines of their Dockerfiles.
const IMAGES: [(&str, &str); 4] = [
    ("base", ""),
    ("postgres", "VOLUME /var/lib/postgresql/data\nCMD [\"database\"]"),
    ("redis", "VOLUME /data\nCMD [\"cache\"]"),
    ("nginx", "CMD [\"proxy\"]"),
];

/// Numbers labs and stacks, since tests may share a process.
static NEXT_NUMBER: AtomicU16 = AtomicU16::new(0);

/// The addresses of the servers that visitors use.
#[derive(Clone, Default)]
pub struct DnsRecords(Arc<RwLock<BTreeSet<Ipv4Addr>>>);

impl DnsRecords {
    pub fn addresses(&self) -> Vec<Ipv4Addr> {
        self.0.read().unwrap().iter().copied().collect()
    }

    pub fn insert(&self, address: Ipv4Addr) {
        self.0.write().unwrap().insert(address);
    }

    pub fn remove(&self, address: Ipv4Addr) {
        self.0.write().unwrap().remove(&address);
    }
}

pub struct Cluster {
    pub lab: Lab,
    pub dns_records: DnsRecords,
    /// The directory of the checkouts. Each host has its own at that path.
    pub projects: TempDir,
    /// The directory of the data at absolute paths. Each host has its own at that path.
    disks: TempDir,
    /// A directory that all hosts see.
    shared: TempDir,
    /// Keeps the steps of other scenarios apart from one that kills the leader.
    leader_lock: RwLock<()>,
}

impl Cluster {
    /// Starts the hosts of a cluster, and spare ones that are in none.
    pub fn start(hosts: u8, spare_hosts: u8) -> Self {
        let (projects, shared) = (TempDir::new().unwrap(), TempDir::new().unwrap());
        // Nobody keeps data in `/tmp`.
        let disks = TempDir::with_prefix_in("drover-disks-", "/var/tmp").unwrap();
        let lab = start_lab(hosts + spare_hosts, [projects.path(), disks.path()]);
        let dns_records = DnsRecords::default();
        for (index, host) in lab.hosts().into_iter().enumerate() {
            if index < hosts.into() {
                dns_records.insert(lab.address(host));
            } else {
                lab.run_program(host, drover().to_str().unwrap(), "swarm leave").success();
                run_on_manager(&lab, &format!("node rm --force {host}")).success();
            }
        }
        let cluster = Self { lab, dns_records, projects, disks, shared, leader_lock: RwLock::default() };
        cluster.push_images();
        cluster.set_backup_target();
        cluster
    }

    pub fn new_stack(&self) -> Stack {
        let number = NEXT_NUMBER.fetch_add(1, Ordering::Relaxed);
        let name = format!("shop{number}");
        let stack = Stack { data_dir: self.disks.path().join(&name), name, port: 10_000 + number };
        for host in self.lab.hosts() {
            self.create_data_directories(host, &stack);
        }
        stack
    }

    /// Creates the empty directories that a team provisions on each server.
    pub fn create_data_directories(&self, host: &str, stack: &Stack) {
        for name in ["db", "uploads"] {
            fs::create_dir_all(self.outer_path(host, &stack.data_dir).join(name)).unwrap();
        }
    }

    /// Returns where this test, which is outside the host, finds a path of which each host has its own.
    pub fn outer_path(&self, host: &str, path: &Path) -> PathBuf {
        self.lab.host_dir(host).join("private").join(path.strip_prefix("/").unwrap())
    }

    /// Runs `drover` as an administrator.
    pub fn administer(&self, args: &str) -> CommandOutput {
        run_on_manager(&self.lab, args)
    }

    /// Runs an action while no scenario kills the leader.
    pub fn with_leader<T>(&self, action: impl FnOnce() -> T) -> T {
        let _guard = self.leader_lock.read().unwrap();
        action()
    }

    /// Runs an action between the steps of all other scenarios.
    pub fn exclusively<T>(&self, action: impl FnOnce() -> T) -> T {
        let _guard = self.leader_lock.write().unwrap();
        action()
    }

    /// Kills the daemon of the leader, and starts it again as systemd would.
    pub fn kill_leader(&self) {
        self.lab.run_lab("kill", &["--daemon", MANAGER]).success();
        self.lab.run_lab("start", &[MANAGER]).success();
        eventually("the cluster has a leader", || self.administer("node ls").into_result());
    }

    /// Returns the workers that are in the cluster.
    pub fn workers(&self) -> Vec<&str> {
        let mut hosts = self.lab.hosts_except(&[MANAGER]);
        hosts.retain(|host| self.dns_records.addresses().contains(&self.lab.address(host)));
        hosts
    }

    pub fn spare_host(&self) -> &str {
        let members = [self.workers(), vec![MANAGER]].concat();
        self.lab.hosts_except(&members).first().expect("the scenario has a spare host")
    }

    pub fn power_off(&self, hosts: &[&str]) {
        // The steps wait as long as this lab needs to detect a failure.
        CommandOutput::run(self.lab.lab_command("kill").args(hosts)).success();
    }

    /// Replaces hosts that are off by empty ones with their names and addresses.
    pub fn start_empty(&self, hosts: &[&str]) {
        for host in hosts {
            let [projects, disks] = [&self.projects, &self.disks].map(|it| self.outer_path(host, it.path()));
            for dir in [self.lab.host_dir(host).join("data"), projects, disks] {
                fs::remove_dir_all(&dir).unwrap();
                fs::create_dir(&dir).unwrap();
            }
        }
        self.lab.run_lab("start", hosts).success();
    }

    fn push_images(&self) {
        let dir = self.shared.path().join("image");
        fs::create_dir(&dir).unwrap();
        fs::copy(profile_dir().join("stand-in"), dir.join("stand-in")).expect("cargo builds `stand-in`");
        for (name, lines) in IMAGES {
            let dockerfile = format!("FROM scratch\nCOPY stand-in /\nENTRYPOINT [\"/stand-in\"]\n{lines}\n");
            fs::write(dir.join("Dockerfile"), dockerfile).unwrap();
            self.administer(&format!("build --push -t {REGISTRY}/{name} '{}'", dir.display())).success();
        }
    }

    fn set_backup_target(&self) {
        fs::create_dir(self.shared.path().join("backups")).unwrap();
        fs::write(self.shared.path().join("passphrase"), "the passphrase of the application test").unwrap();
        self.administer(&format!("backup target set {}", self.target_arguments())).success();
    }

    /// Returns the location of the target, with the flag for its passphrase.
    pub fn target_arguments(&self) -> String {
        format!("'{0}/backups' --passphrase-file '{0}/passphrase'", self.shared.path().display())
    }
}

fn start_lab(hosts: u8, private_dirs: [&Path; 2]) -> Lab {
    let name = format!("app{}", NEXT_NUMBER.fetch_add(1, Ordering::Relaxed));
    let flags = private_dirs.map(|dir| ["--private-dir", dir.to_str().unwrap()]).concat();
    Lab::start_with(&name, 1, hosts - 1, &flags)
}

/// Runs the binary by its path, since its name need not be `drover`.
fn run_on_manager(lab: &Lab, args: &str) -> CommandOutput {
    lab.run_program(MANAGER, drover().to_str().unwrap(), args)
}
