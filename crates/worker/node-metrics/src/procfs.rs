//! Parsers for files of `/proc`. Pure.

use std::collections::BTreeMap;

/// The clock ticks per second in `/proc/stat`, which Linux has fixed for user space.
const TICKS_PER_SECOND: f64 = 100.0;
/// The modes of CPU time in `/proc/stat`, in order.
const CPU_MODES: [&str; 8] = ["user", "nice", "system", "idle", "iowait", "irq", "softirq", "steal"];

/// `/proc/stat`.
#[derive(Debug, Clone, PartialEq, Default)]
pub(crate) struct Stat {
    /// Seconds by CPU and mode.
    pub cpus: BTreeMap<u32, Vec<(&'static str, f64)>>,
    /// The parts of these in which virtual machines ran.
    pub guests: BTreeMap<u32, Vec<(&'static str, f64)>>,
    /// Other numbers, such as `ctxt` and `btime`.
    pub values: BTreeMap<String, u64>,
}

impl Stat {
    pub fn parse(text: &str) -> Self {
        let mut stat = Self::default();
        for line in text.lines() {
            let Some((name, values)) = line.split_once(' ') else { continue };
            let mut numbers = values.split_whitespace().map(|value| value.parse::<u64>().unwrap_or(0));
            match name.strip_prefix("cpu").map(str::parse) {
                Some(Ok(cpu)) => {
                    let mut seconds = numbers.map(|ticks| ticks as f64 / TICKS_PER_SECOND);
                    stat.cpus.insert(cpu, CPU_MODES.into_iter().zip(&mut seconds).collect());
                    stat.guests.insert(cpu, ["user", "nice"].into_iter().zip(seconds).collect());
                }
                // The sum over all CPUs.
                Some(Err(_)) => {}
                None => {
                    stat.values.insert(name.to_owned(), numbers.next().unwrap_or(0));
                }
            }
        }
        stat
    }

    /// Returns the seconds for which CPUs were busy.
    pub fn busy_seconds(&self) -> f64 {
        let times = self.cpus.values().flatten();
        times.filter(|(mode, _)| !matches!(*mode, "idle" | "iowait")).map(|(_, seconds)| seconds).sum()
    }
}

/// Parses `/proc/meminfo` to bytes. Values without a unit are counts.
pub(crate) fn meminfo(text: &str) -> Vec<(&str, u64)> {
    let parse = |line| -> Option<(&str, u64)> {
        let (name, value) = str::split_once(line, ':')?;
        let mut words = value.split_whitespace();
        let number: u64 = words.next()?.parse().ok()?;
        Some((name, if words.next() == Some("kB") { number * 1024 } else { number }))
    };
    text.lines().filter_map(parse).collect()
}

/// The counters of `/proc/net/dev` for one interface: eight for received, and eight for sent packets.
pub(crate) fn interfaces(text: &str) -> Vec<(&str, Vec<u64>)> {
    let parse = |line| -> Option<(&str, Vec<u64>)> {
        let (name, values) = str::split_once(line, ':')?;
        let values: Vec<u64> = values.split_whitespace().filter_map(|value| value.parse().ok()).collect();
        (values.len() == 16).then_some((name.trim(), values))
    };
    text.lines().filter_map(parse).collect()
}

/// The counters of `/proc/diskstats` by device, without partitions, loop devices and RAM disks.
pub(crate) fn disks(text: &str) -> Vec<(&str, Vec<u64>)> {
    let parse = |line| -> Option<(&str, Vec<u64>)> {
        let mut words = str::split_whitespace(line).skip(2);
        let name = words.next()?;
        let values: Vec<u64> = words.filter_map(|value| value.parse().ok()).collect();
        let is_disk = !name.starts_with("loop") && !name.starts_with("ram") && values.len() >= 11;
        is_disk.then_some((name, values))
    };
    let mut disks: Vec<(&str, Vec<u64>)> = Vec::new();
    // A disk is listed before its partitions.
    for (name, values) in text.lines().filter_map(parse) {
        let is_partition_of = |disk: &str| {
            let number = name.strip_prefix(disk).map(|number| number.strip_prefix('p').unwrap_or(number));
            number
                .is_some_and(|number| !number.is_empty() && number.bytes().all(|byte| byte.is_ascii_digit()))
        };
        if !disks.iter().any(|(disk, _)| is_partition_of(disk)) {
            disks.push((name, values));
        }
    }
    disks
}

/// A mounted file system.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Mount {
    pub device: String,
    pub path: String,
    pub kind: String,
}

/// Parses `/proc/mounts` to the file systems on disks of this host. Reading the size of those on other hosts may block.
/// Of several mounts of a device, the first one counts.
pub(crate) fn mounts(text: &str) -> Vec<Mount> {
    let mut mounts: Vec<Mount> = Vec::new();
    for line in text.lines() {
        let [device, path, kind, ..] = line.split(' ').collect::<Vec<_>>()[..] else { continue };
        let is_known = mounts.iter().any(|mount| mount.device == device);
        if device.starts_with("/dev/") && !is_known && !matches!(kind, "squashfs" | "iso9660" | "erofs") {
            let path = path.replace("\\040", " ").replace("\\011", "\t").replace("\\134", "\\");
            mounts.push(Mount { device: device.to_owned(), path, kind: kind.to_owned() });
        }
    }
    mounts
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cpu_time_is_parsed_by_mode() {
        let stat = Stat::parse("cpu  9 9 9 9\ncpu0 100 0 50 1000 200 0 0 0 50 0\nctxt 7\nintr 5 1 2\n");

        assert_eq!(stat.cpus[&0][..3], [("user", 1.0), ("nice", 0.0), ("system", 0.5)]);
        assert_eq!(stat.guests[&0], [("user", 0.5), ("nice", 0.0)]);
        assert!((stat.busy_seconds() - 1.5).abs() < 1e-9);
        assert_eq!((stat.values["ctxt"], stat.values["intr"]), (7, 5));
    }

    #[test]
    fn memory_is_in_bytes() {
        assert_eq!(
            meminfo("MemTotal:  2 kB\nHugePages_Total:  3\nx\n"),
            [("MemTotal", 2048), ("HugePages_Total", 3)]
        );
    }

    #[test]
    fn disks_are_parsed_without_partitions_and_pseudo_devices() {
        let counts = "1 2 3 4 5 6 7 8 9 10 11 12";
        let names = ["loop0", "sda", "sda1", "sdaa", "nvme0n1", "nvme0n1p1"];
        let text: String = names.iter().map(|name| format!("   8       0 {name} {counts}\n")).collect();

        let found = disks(&text);

        let found: Vec<_> = found.iter().map(|(name, values)| (*name, values[2])).collect();
        assert_eq!(found, [("sda", 3), ("sdaa", 3), ("nvme0n1", 3)]);
    }

    #[test]
    fn only_file_systems_on_local_disks_are_listed() {
        let text = "proc /proc proc rw 0 0\n/dev/sda1 / ext4 rw 0 0\n/dev/sda1 /var ext4 rw 0 0\n\
                    host:/a /nfs nfs rw 0 0\n/dev/sdb1 /my\\040disk xfs rw 0 0\n";

        let paths: Vec<String> = mounts(text).into_iter().map(|mount| mount.path).collect();

        assert_eq!(paths, ["/", "/my disk"]);
    }
}
