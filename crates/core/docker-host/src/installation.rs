//! The program and the systemd units of dockerd, below a root directory.

use std::path::Path;

const PROGRAM_DIRECTORIES: [&str; 4] = ["usr/bin", "usr/sbin", "usr/local/bin", "usr/local/sbin"];
const UNITS: [&str; 2] = ["docker.service", "docker.socket"];
const UNIT_DIRECTORIES: [&str; 3] = ["etc/systemd/system", "usr/lib/systemd/system", "lib/systemd/system"];

pub(crate) fn has_program(root: &Path) -> bool {
    PROGRAM_DIRECTORIES.iter().any(|directory| root.join(directory).join("dockerd").exists())
}

/// Returns `true` if systemd manages dockerd, and starts neither its service nor its socket.
pub(crate) fn is_disabled(root: &Path) -> bool {
    let has_unit =
        |directory: &Path| UNITS.iter().any(|unit| directory.join(unit).symlink_metadata().is_ok());
    let directories = UNIT_DIRECTORIES.map(|directory| root.join(directory));
    let is_masked =
        directories[0].join(UNITS[0]).read_link().is_ok_and(|target| target == Path::new("/dev/null"));
    // An enabled unit has a link in a subdirectory such as multi-user.target.wants.
    let mut entries = directories.iter().flat_map(std::fs::read_dir).flatten().flatten();
    root.join("run/systemd/system").exists()
        && directories.iter().any(|directory| has_unit(directory))
        && (is_masked || !entries.any(|entry| has_unit(&entry.path())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_systemd_can_disable_dockerd() {
        let (systemd, unit) = ("run/systemd/system", "lib/systemd/system/docker.service");
        let service = "etc/systemd/system/multi-user.target.wants/docker.service";
        let socket = "etc/systemd/system/sockets.target.wants/docker.socket";
        let mask = "etc/systemd/system/docker.service";
        for (paths, expected) in [
            (&[unit][..], false),
            (&[systemd], false),
            (&[systemd, unit], true),
            (&[systemd, unit, service], false),
            (&[systemd, unit, socket], false),
            (&[systemd, unit, service, mask], true),
        ] {
            let root = tempfile::tempdir().unwrap();
            for path in paths.iter().map(|path| root.path().join(path)) {
                std::fs::create_dir_all(path.parent().unwrap()).unwrap();
                std::os::unix::fs::symlink("/dev/null", path).unwrap();
            }

            assert_eq!(is_disabled(root.path()), expected, "{paths:?}");
        }
    }
}
