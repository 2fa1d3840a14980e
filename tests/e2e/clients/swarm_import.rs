//! The import from dockerd 28. The release checks cover its classic image store.

use crate::swarm::swarm_import::current_docker::switch_and_revert;

#[test]
fn group_switches_and_reverts_with_the_containerd_store() {
    switch_and_revert("import-containerd", "--feature containerd-snapshotter=true");
}
