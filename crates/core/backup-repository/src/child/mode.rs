//! File modes as restic stores them, which are those of Go's `io/fs`.

use rustic_core::repofile::NodeType;

/// The setuid, setgid and sticky bits of Unix and of Go.
const SPECIAL_BITS: [(u32, u32); 3] = [(0o4000, 1 << 23), (0o2000, 1 << 22), (0o1000, 1 << 20)];

pub fn encode(kind: &NodeType, mode: u32) -> u32 {
    let kind: u32 = match kind {
        NodeType::File => 0,
        NodeType::Dir => 1 << 31,
        NodeType::Symlink { .. } => 1 << 27,
        NodeType::Dev { .. } => 1 << 26,
        NodeType::Chardev { .. } => (1 << 26) | (1 << 21),
        NodeType::Fifo => 1 << 25,
        NodeType::Socket => 1 << 24,
    };
    SPECIAL_BITS
        .iter()
        .filter(|(unix, _)| mode & unix != 0)
        .fold(kind | (mode & 0o777), |all, (_, go)| all | go)
}

pub fn permissions(stored: u32) -> u32 {
    SPECIAL_BITS.iter().filter(|(_, go)| stored & go != 0).fold(stored & 0o777, |all, (unix, _)| all | unix)
}
