//! The default AppArmor profile of containers.

use std::fs;
use std::path::Path;

/// The name of the default profile. It differs from Docker's, so that neither daemon replaces the other's profile.
pub const DEFAULT_PROFILE: &str = "drover-default";
/// The name of Docker's default profile, which selects [`DEFAULT_PROFILE`].
pub const DOCKER_DEFAULT_PROFILE: &str = "docker-default";
/// The name that selects no profile.
pub const UNCONFINED: &str = "unconfined";

const RULES: &str = include_str!("apparmor/drover-default");
/// The feature set of AppArmor 3. Without it, kernels other than Ubuntu's ignore rules for sockets.
const ABI: &str = "/etc/apparmor.d/abi/3.0";

/// Returns `true` if the kernel enforces AppArmor profiles.
pub fn is_enabled() -> bool {
    fs::read_to_string("/sys/module/apparmor/parameters/enabled").is_ok_and(|enabled| enabled.trim() == "Y")
}

/// Returns `true` if the name is that of a profile, and does not mean "no profile".
pub fn is_confining(profile: &str) -> bool {
    !matches!(profile, "" | UNCONFINED)
}

/// Returns `true` if the profile is known to refuse the address families that the default seccomp profile refuses.
pub fn restricts_sockets(profile: &str) -> bool {
    profile == DEFAULT_PROFILE && Path::new(ABI).exists()
}

/// Returns the source of the default profile for this host's `apparmor_parser`.
pub fn default_profile_source() -> String {
    if Path::new(ABI).exists() { format!("abi \"{ABI}\",\n{RULES}") } else { RULES.to_owned() }
}
