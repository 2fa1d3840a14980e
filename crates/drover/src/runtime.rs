//! Prepares the host for containers.

use crate::config::Config;

const SELINUX_ENFORCE: &str = "/sys/fs/selinux/enforce";

/// Configures the cgroup hierarchy and loads the AppArmor profile. Missing confinement becomes a warning. Blocks.
pub fn prepare_host(config: &mut Config) {
    match container::favor_cgroup_moves() {
        Ok(true) => {}
        Ok(false) => tracing::info!("no cgroup v2 hierarchy is mounted; containers start a little slower"),
        Err(error) => {
            tracing::warn!(%error, "cannot enable the mount option favordynmods for cgroup v2; containers start a little slower")
        }
    }
    match container::load_apparmor_profile() {
        Ok(is_loaded) => config.runtime.options.has_apparmor = is_loaded,
        Err(error) => config.warnings.push(format!("containers run without an AppArmor profile: {error}")),
    }
    if std::fs::read_to_string(SELINUX_ENFORCE).is_ok_and(|mode| mode.trim() == "1") {
        config
            .warnings
            .push("SELinux is enforcing, but does not confine containers: they get no labels".into());
    }
}
