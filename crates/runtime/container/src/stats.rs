//! Resource usage of containers, read from the control files of cgroups.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, PoisonError};
use std::time::SystemTime;

use blocking_task::spawn_blocking;
use cgroup::{Cgroups, Hierarchies};
use shim::Phase;

use crate::control_files::ControlFiles;
use crate::entry::ContainerEntry;
use crate::{Containers, Error};

/// The resource usage of a container.
#[derive(Clone, Debug, PartialEq)]
pub struct Stats {
    pub read_at: SystemTime,
    pub cpu: Cpu,
    pub memory: Memory,
    pub pids: Pids,
    pub block_io: BlockIo,
    /// Traffic by interface, without the loopback interface; empty in the host's network namespace.
    pub networks: BTreeMap<String, Network>,
}

/// CPU usage.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Cpu {
    pub total_ns: u64,
    /// CPU time in user mode.
    pub user_ns: u64,
    /// CPU time in kernel mode.
    pub kernel_ns: u64,
    /// Total CPU time per CPU; empty in version 2, which does not count it.
    pub per_cpu_ns: Vec<u64>,
    /// The number of elapsed periods of the CPU quota.
    pub periods: u64,
    /// The number of periods in which the quota was exhausted.
    pub throttled_periods: u64,
    /// The total time for which processes were throttled.
    pub throttled_ns: u64,
    /// The total time of all CPUs of the host, idle time included.
    pub host_total_ns: u64,
    pub online_cpus: u32,
}

/// Memory usage.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Memory {
    /// The current usage, including the page cache.
    pub usage_bytes: u64,
    /// The peak usage, if the kernel reports it.
    pub max_usage_bytes: Option<u64>,
    /// `None` means unlimited.
    pub limit_bytes: Option<u64>,
    /// The number of times that the limit was hit: in version 1 all, in version 2 those in which nothing could be
    /// reclaimed.
    pub fail_count: u64,
    /// The number of processes that the OOM killer has killed.
    pub oom_kills: u64,
    /// The fields of `memory.stat`.
    pub details: BTreeMap<String, u64>,
    /// The total memory of the host.
    pub host_bytes: u64,
}

/// The number of processes and threads.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Pids {
    pub current: u64,
    /// `None` means unlimited.
    pub limit: Option<u64>,
}

/// Block I/O.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BlockIo {
    /// Bytes by device and operation.
    pub bytes: Vec<BlockEntry>,
    /// Requests by device and operation.
    pub requests: Vec<BlockEntry>,
}

/// A counter of a block device.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BlockEntry {
    pub major: u64,
    pub minor: u64,
    /// The operation in the kernel's spelling: `Read` in version 1, `read` in version 2.
    pub operation: String,
    pub value: u64,
}

/// Traffic of a network interface.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Network {
    pub received: Traffic,
    pub sent: Traffic,
}

/// Counters for one direction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Traffic {
    pub bytes: u64,
    pub packets: u64,
    pub errors: u64,
    pub dropped: u64,
}

impl Containers {
    /// Returns the resource usage of a running container.
    pub async fn stats(&self, id: &str) -> Result<Stats, Error> {
        let entry = self.entry(id)?;
        let pid = pid(&entry).ok_or_else(|| Error::NotRunning { id: id.to_owned() })?;
        let task = spawn_blocking(move || {
            let mut files = ControlFiles::new();
            let host = HostResources::read(&mut files);
            Ok(read(&entry, pid, &Hierarchies::read()?, &host, &mut files))
        });
        task.await.expect("reading files does not panic").map_err(Error::io("find the cgroups of", id))
    }

    /// Returns the resource usage of all running containers by id.
    pub async fn all_stats(&self) -> Result<BTreeMap<String, Stats>, Error> {
        let (entries, shared) = (self.entries(), self.shared.clone());
        let task = spawn_blocking(move || {
            let mut files = shared.control_files.lock().unwrap_or_else(PoisonError::into_inner);
            files.begin_round();
            let (hierarchies, host) = (Hierarchies::read()?, HostResources::read(&mut files));
            let running = entries.iter().filter_map(|entry| Some((entry, pid(entry)?)));
            Ok(running
                .map(|(entry, pid)| (entry.id.clone(), read(entry, pid, &hierarchies, &host, &mut files)))
                .collect())
        });
        task.await
            .expect("reading files does not panic")
            .map_err(Error::io("find the cgroups in", "mountinfo"))
    }

    /// Returns the path of a container's cgroup below the root of each hierarchy.
    pub fn cgroup_path(&self, id: &str) -> Result<PathBuf, Error> {
        Ok(Path::new("/").join(&self.entry(id)?.cgroup))
    }

    /// Returns a blocking function that lists the present PIDs of a container, which need not exist yet.
    pub fn process_list(&self, id: &str) -> Arc<dyn Fn() -> Vec<i32> + Send + Sync> {
        let (containers, id) = (self.clone(), id.to_owned());
        Arc::new(move || {
            let Ok(entry) = containers.entry(&id) else { return Vec::new() };
            Cgroups::find(&entry.cgroup).map(|cgroups| cgroups.processes()).unwrap_or_default()
        })
    }

    /// Returns the PIDs of a container's processes in the host's PID namespace; empty if it is not running.
    pub async fn pids(&self, id: &str) -> Result<Vec<i32>, Error> {
        let entry = self.entry(id)?;
        let task = spawn_blocking(move || Ok(Cgroups::find(&entry.cgroup)?.processes()));
        task.await.expect("reading files does not panic").map_err(Error::io("find the cgroups of", id))
    }
}

/// The resources of the host, to which those of containers are compared.
struct HostResources {
    cpu_total_ns: u64,
    online_cpus: u32,
    memory_bytes: u64,
}

impl HostResources {
    fn read(files: &mut ControlFiles) -> HostResources {
        let (cpu_total_ns, online_cpus) = host_cpu(&files.read_once(Path::new("/proc/stat")));
        let memory = pairs(&files.read_once(Path::new("/proc/meminfo")).replace(':', ""));
        HostResources {
            cpu_total_ns,
            online_cpus,
            memory_bytes: memory.get("MemTotal").map_or(0, |kib| kib * 1024),
        }
    }
}

/// Returns the process id of a running container.
fn pid(entry: &ContainerEntry) -> Option<i32> {
    match &*entry.state.phase.borrow() {
        Phase::Running(started) | Phase::Paused(started) => Some(started.pid),
        Phase::Created | Phase::Exited(_) => None,
    }
}

fn read(
    entry: &ContainerEntry,
    pid: i32,
    hierarchies: &Hierarchies,
    host: &HostResources,
    files: &mut ControlFiles,
) -> Stats {
    let cgroups = hierarchies.cgroups(&entry.cgroup);
    let has_network = entry.spec().network_namespace.is_some();
    let networks = if has_network {
        files.read_once(&PathBuf::from(format!("/proc/{pid}/net/dev")))
    } else {
        String::new()
    };
    Stats {
        read_at: SystemTime::now(),
        cpu: cpu(&cgroups, host, files),
        memory: memory(&cgroups, host, files),
        pids: pids(&cgroups, files),
        block_io: block_io(&cgroups, files),
        networks: interfaces(&networks),
    }
}

fn cpu(cgroups: &Cgroups, host: &HostResources, files: &mut ControlFiles) -> Cpu {
    let mut read = |controller: &str, file: &str| {
        cgroups.controller_dir(controller).map(|dir| files.read(&dir.join(file)))
    };
    let HostResources { cpu_total_ns: host_total_ns, online_cpus, .. } = *host;
    let mut cpu = Cpu { host_total_ns, online_cpus, ..Cpu::default() };
    let usage = read("cpuacct", "cpuacct.usage");
    if let Some(total) = &usage {
        cpu.total_ns = number(total);
        cpu.user_ns = number(&read("cpuacct", "cpuacct.usage_user").unwrap_or_default());
        cpu.kernel_ns = number(&read("cpuacct", "cpuacct.usage_sys").unwrap_or_default());
        let per_cpu = read("cpuacct", "cpuacct.usage_percpu").unwrap_or_default();
        cpu.per_cpu_ns = per_cpu.split_whitespace().map(number).collect();
    }
    let throttling = read("cpu", "cpu.stat").map(|text| pairs(&text));
    if let Some(fields) = &throttling {
        let field = |name: &str| fields.get(name).copied().unwrap_or(0);
        cpu.throttled_ns = field("throttled_time");
        (cpu.periods, cpu.throttled_periods) = (field("nr_periods"), field("nr_throttled"));
    }
    if usage.is_some() && throttling.is_some() {
        return cpu;
    }
    let fields =
        cgroups.unified_dir().map(|dir| pairs(&files.read(&dir.join("cpu.stat")))).unwrap_or_default();
    let field = |name: &str| fields.get(name).copied().unwrap_or(0);
    if usage.is_none() {
        cpu.total_ns = field("usage_usec") * 1_000;
        cpu.user_ns = field("user_usec") * 1_000;
        cpu.kernel_ns = field("system_usec") * 1_000;
    }
    if throttling.is_none() {
        cpu.throttled_ns = field("throttled_usec") * 1_000;
        (cpu.periods, cpu.throttled_periods) = (field("nr_periods"), field("nr_throttled"));
    }
    cpu
}

fn memory(cgroups: &Cgroups, host: &HostResources, files: &mut ControlFiles) -> Memory {
    // Version 1 reports an unlimited value as the largest multiple of the page size.
    const NO_LIMIT: u64 = i64::MAX as u64 / (1 << 20) * (1 << 20);
    let host_bytes = host.memory_bytes;
    if let Some(dir) = cgroups.controller_dir("memory") {
        let details = pairs(&files.read(&dir.join("memory.stat")));
        let events = pairs(&files.read(&dir.join("memory.oom_control")));
        let mut read = |file: &str| number(&files.read(&dir.join(file)));
        return Memory {
            usage_bytes: read("memory.usage_in_bytes"),
            max_usage_bytes: Some(read("memory.max_usage_in_bytes")),
            limit_bytes: Some(read("memory.limit_in_bytes")).filter(|bytes| *bytes < NO_LIMIT),
            fail_count: read("memory.failcnt"),
            oom_kills: events.get("oom_kill").copied().unwrap_or(0),
            details,
            host_bytes,
        };
    }
    let Some(dir) = cgroups.unified_dir() else { return Memory { host_bytes, ..Memory::default() } };
    let mut fields = |file: &str| pairs(&files.read(&dir.join(file)));
    let (events, details) = (fields("memory.events"), fields("memory.stat"));
    let mut optional = |file: &str| files.read(&dir.join(file)).trim().parse().ok();
    Memory {
        usage_bytes: optional("memory.current").unwrap_or(0),
        max_usage_bytes: optional("memory.peak"),
        limit_bytes: optional("memory.max"),
        fail_count: events.get("oom").copied().unwrap_or(0),
        oom_kills: events.get("oom_kill").copied().unwrap_or(0),
        details,
        host_bytes,
    }
}

fn pids(cgroups: &Cgroups, files: &mut ControlFiles) -> Pids {
    let dir = cgroups.controller_dir("pids").or(cgroups.unified_dir());
    let Some(dir) = dir else { return Pids::default() };
    let current = files.read(&dir.join("pids.current"));
    let limit = files.read(&dir.join("pids.max")).trim().parse().ok();
    // Without the pids controller, the threads are counted.
    let mut count_threads = || files.read(&dir.join("cgroup.threads")).lines().count() as u64;
    Pids { current: current.trim().parse().unwrap_or_else(|_| count_threads()), limit }
}

fn block_io(cgroups: &Cgroups, files: &mut ControlFiles) -> BlockIo {
    if let Some(dir) = cgroups.controller_dir("blkio") {
        let mut read = |name: &str| {
            let mut contents = files.read(&dir.join(format!("blkio.throttle.{name}_recursive")));
            if contents.is_empty() {
                contents = files.read(&dir.join(format!("blkio.throttle.{name}")));
            }
            contents.lines().filter_map(block_entry).collect()
        };
        return BlockIo { bytes: read("io_service_bytes"), requests: read("io_serviced") };
    }
    cgroups.unified_dir().map(|dir| io_stat(&files.read(&dir.join("io.stat")))).unwrap_or_default()
}

/// Parses a line such as `8:0 Read 4096`; returns `None` for the total over all devices.
fn block_entry(line: &str) -> Option<BlockEntry> {
    let [device, operation, value] = line.split(' ').collect::<Vec<_>>().try_into().ok()?;
    let (major, minor) = device.split_once(':')?;
    let (major, minor, value) = (major.parse().ok()?, minor.parse().ok()?, value.parse().ok()?);
    Some(BlockEntry { major, minor, operation: operation.to_owned(), value })
}

/// Parses `io.stat` of version 2, with lines such as `8:0 rbytes=4096 wbytes=0 rios=1 wios=0`.
fn io_stat(text: &str) -> BlockIo {
    let mut stats = BlockIo::default();
    for line in text.lines() {
        let Some((device, counts)) = line.split_once(' ') else { continue };
        for (key, value) in counts.split(' ').filter_map(|pair| pair.split_once('=')) {
            let (list, operation) = match key {
                "rbytes" => (&mut stats.bytes, "read"),
                "wbytes" => (&mut stats.bytes, "write"),
                "rios" => (&mut stats.requests, "read"),
                "wios" => (&mut stats.requests, "write"),
                _ => continue,
            };
            list.extend(block_entry(&format!("{device} {operation} {value}")));
        }
    }
    stats
}

/// Parses the total CPU time and the number of CPUs from `/proc/stat`.
fn host_cpu(text: &str) -> (u64, u32) {
    const TICK_NS: u64 = 10_000_000;
    // User, nice, system, idle, iowait, irq and softirq; the other fields are included in these.
    const TIMES: usize = 7;
    let total = text.lines().find_map(|line| line.strip_prefix("cpu ")).unwrap_or_default();
    let ticks: u64 = total.split_whitespace().take(TIMES).map(number).sum();
    let is_processor = |line: &&str| line.strip_prefix("cpu").is_some_and(|rest| !rest.starts_with(' '));
    (ticks * TICK_NS, text.lines().filter(is_processor).count() as u32)
}

fn interfaces(text: &str) -> BTreeMap<String, Network> {
    let mut networks = BTreeMap::new();
    for (name, counts) in text.lines().filter_map(|line| line.split_once(':')) {
        let counts: Vec<u64> = counts.split_whitespace().map(number).collect();
        let (Some([bytes, packets, errors, dropped]), Some(sent)) = (counts.first_chunk(), counts.get(8..12))
        else {
            continue;
        };
        if name.trim() == "lo" {
            continue;
        }
        let received = Traffic { bytes: *bytes, packets: *packets, errors: *errors, dropped: *dropped };
        let sent = Traffic { bytes: sent[0], packets: sent[1], errors: sent[2], dropped: sent[3] };
        networks.insert(name.trim().to_owned(), Network { received, sent });
    }
    networks
}

/// Parses lines with a key and a number.
fn pairs(text: &str) -> BTreeMap<String, u64> {
    let pair = |line: &str| {
        let mut words = line.split_whitespace();
        Some((words.next()?.to_owned(), words.next()?.parse().ok()?))
    };
    text.lines().filter_map(pair).collect()
}

fn number(text: &str) -> u64 {
    text.trim().parse().unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cpus_of_the_host_are_counted() {
        let text = "cpu  1 2 3 4 5 6 7 8 9 10\ncpu0 1 1 1 1\ncpu1 0 0 0 0\nintr 5\n";

        assert_eq!(host_cpu(text), (280_000_000, 2));
    }

    #[test]
    fn interfaces_are_parsed_without_the_loopback() {
        let text = "Inter-|   Receive   |  Transmit\n face |bytes packets\n\
            lo: 9 9 0 0 0 0 0 0 9 9 0 0 0 0 0 0\n  eth0: 100 2 3 4 0 0 0 0 500 6 7 8 0 0 0 0\n";

        let found = interfaces(text);

        let received = Traffic { bytes: 100, packets: 2, errors: 3, dropped: 4 };
        let sent = Traffic { bytes: 500, packets: 6, errors: 7, dropped: 8 };
        assert_eq!(found, [("eth0".to_owned(), Network { received, sent })].into());
    }

    #[test]
    fn block_io_is_parsed_in_both_cgroup_versions() {
        let entry =
            |operation: &str, value| BlockEntry { major: 8, minor: 16, operation: operation.into(), value };

        assert_eq!(block_entry("8:16 Read 4096"), Some(entry("Read", 4096)));
        assert_eq!(block_entry("Total 4096"), None);
        let found = io_stat("8:16 rbytes=1 wbytes=2 rios=3 wios=4 dbytes=5 dios=6\n8:0 \n");
        assert_eq!(found.bytes, [entry("read", 1), entry("write", 2)]);
        assert_eq!(found.requests, [entry("read", 3), entry("write", 4)]);
    }
}
