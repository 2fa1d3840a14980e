//! Linux capabilities: their names and Docker's default set.

/// The names of all capabilities without `CAP_`, indexed by number.
const NAMES: &[&str] = &[
    "CHOWN",
    "DAC_OVERRIDE",
    "DAC_READ_SEARCH",
    "FOWNER",
    "FSETID",
    "KILL",
    "SETGID",
    "SETUID",
    "SETPCAP",
    "LINUX_IMMUTABLE",
    "NET_BIND_SERVICE",
    "NET_BROADCAST",
    "NET_ADMIN",
    "NET_RAW",
    "IPC_LOCK",
    "IPC_OWNER",
    "SYS_MODULE",
    "SYS_RAWIO",
    "SYS_CHROOT",
    "SYS_PTRACE",
    "SYS_PACCT",
    "SYS_ADMIN",
    "SYS_BOOT",
    "SYS_NICE",
    "SYS_RESOURCE",
    "SYS_TIME",
    "SYS_TTY_CONFIG",
    "MKNOD",
    "LEASE",
    "AUDIT_WRITE",
    "AUDIT_CONTROL",
    "SETFCAP",
    "MAC_OVERRIDE",
    "MAC_ADMIN",
    "SYSLOG",
    "WAKE_ALARM",
    "BLOCK_SUSPEND",
    "AUDIT_READ",
    "PERFMON",
    "BPF",
    "CHECKPOINT_RESTORE",
];

const DEFAULT: &[&str] = &[
    "CHOWN",
    "DAC_OVERRIDE",
    "FSETID",
    "FOWNER",
    "MKNOD",
    "NET_RAW",
    "SETGID",
    "SETUID",
    "SETFCAP",
    "SETPCAP",
    "NET_BIND_SERVICE",
    "SYS_CHROOT",
    "KILL",
    "AUDIT_WRITE",
];

/// A name that no capability has.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("unknown capability {0}")]
pub struct UnknownCapability(String);

/// A set of capabilities as a bit mask.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CapabilitySet(u64);

impl CapabilitySet {
    /// The empty set.
    pub const EMPTY: CapabilitySet = CapabilitySet(0);

    /// Returns the capabilities of a container: Docker's default set with `add` and without `drop`, or all if it is
    /// privileged.
    pub fn for_container(
        add: &[String],
        drop: &[String],
        privileged: bool,
    ) -> Result<CapabilitySet, UnknownCapability> {
        if privileged {
            return Ok(CapabilitySet::all());
        }
        let (add, drop) = (parse(add)?, parse(drop)?);
        let mut set = match (add.all, drop.all) {
            (true, _) => CapabilitySet::all(),
            (false, true) => CapabilitySet::EMPTY,
            (false, false) => DEFAULT.iter().fold(CapabilitySet::EMPTY, |set, name| set.with(name)),
        };
        if !drop.all {
            set = CapabilitySet(set.0 & !drop.set.0);
        }
        Ok(CapabilitySet(set.0 | add.set.0))
    }

    /// Returns the bounding set of this process: no container can have more.
    pub fn all() -> CapabilitySet {
        let known_bits = (1 << NAMES.len()) - 1;
        let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
        let bounding = status.lines().find_map(|line| line.strip_prefix("CapBnd:"));
        let bounding = bounding.and_then(|text| u64::from_str_radix(text.trim(), 16).ok());
        CapabilitySet(bounding.unwrap_or(known_bits) & known_bits)
    }

    /// Returns the set with a capability added, which is named without `CAP_`.
    pub fn with(self, name: &str) -> CapabilitySet {
        CapabilitySet(self.0 | bit(name))
    }

    /// Returns `true` if the set contains a capability, which is named without `CAP_`.
    pub fn contains(self, name: &str) -> bool {
        self.0 & bit(name) != 0
    }

    /// Returns the kernel's bit mask.
    pub fn bits(self) -> u64 {
        self.0
    }

    /// Returns the names with `CAP_`.
    pub fn names(self) -> Vec<String> {
        NAMES.iter().filter(|name| self.contains(name)).map(|name| format!("CAP_{name}")).collect()
    }
}

/// Validates the names of capabilities; the error contains the first that is unknown.
pub fn check_capability_names<'a>(
    names: impl IntoIterator<Item = &'a String>,
) -> Result<(), UnknownCapability> {
    names.into_iter().try_for_each(|name| parse(std::slice::from_ref(name)).map(drop))
}

/// Returns the kernel's number of a capability, which is named without `CAP_`.
pub fn capability_number(name: &str) -> usize {
    NAMES.iter().position(|known| *known == name).expect("callers use names from the table")
}

fn bit(name: &str) -> u64 {
    1 << capability_number(name)
}

struct Named {
    set: CapabilitySet,
    all: bool,
}

fn parse(names: &[String]) -> Result<Named, UnknownCapability> {
    let mut parsed = Named { set: CapabilitySet::EMPTY, all: false };
    for name in names {
        let upper = name.to_ascii_uppercase();
        let short = upper.strip_prefix("CAP_").unwrap_or(&upper);
        match NAMES.iter().position(|known| *known == short) {
            Some(number) => parsed.set.0 |= 1 << number,
            None if short == "ALL" => parsed.all = true,
            None => return Err(UnknownCapability(name.clone())),
        }
    }
    Ok(parsed)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn chosen(add: &[&str], drop: &[&str]) -> u64 {
        let owned = |names: &[&str]| names.iter().map(|n| n.to_string()).collect::<Vec<_>>();
        CapabilitySet::for_container(&owned(add), &owned(drop), false).unwrap().bits()
    }

    #[test]
    fn default_capability_set_matches_docker() {
        assert_eq!(chosen(&[], &[]), 0xa804_25fb);
    }

    #[test]
    fn added_and_dropped_capabilities_change_the_set() {
        assert_eq!(chosen(&["net_admin"], &["CAP_MKNOD"]), (0xa804_25fb | 1 << 12) & !(1 << 27));
        assert_eq!(chosen(&["CHOWN"], &["ALL"]), 1);
        assert_eq!(chosen(&["ALL"], &["CHOWN"]) & 1, 0);
    }

    #[test]
    fn unknown_capability_is_refused_by_name() {
        let refused = CapabilitySet::for_container(&["SYS_MAGIC".to_owned()], &[], false);

        assert_eq!(refused.unwrap_err().to_string(), "unknown capability SYS_MAGIC");
    }
}
