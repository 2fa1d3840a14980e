//! The file systems that several hosts can share.

use std::io;
use std::path::Path;

/// Their types in `statfs(2)`.
const TYPES: [u32; 14] = [
    0x0000_6969, // NFS
    0x0000_517b, // SMB
    0xff53_4d42, // CIFS
    0xfe53_4d42, // SMB 2
    0x00c3_6400, // CephFS
    0x6573_5546, // FUSE: GlusterFS, SSHFS, virtiofs and others
    0x0102_1997, // 9P
    0x0116_1970, // GFS2
    0x7461_636f, // OCFS2
    0x0bd0_0bd0, // Lustre
    0x4750_4653, // GPFS
    0x1983_0326, // BeeGFS
    0x5346_414f, // AFS
    0x786f_4256, // VirtualBox
];

/// Returns `true` if a path is on a file system that other hosts may mount too.
pub fn is_on_network_storage(path: &Path) -> io::Result<bool> {
    let kind = rustix::fs::statfs(path)?.f_type;
    Ok(u32::try_from(kind).is_ok_and(|kind| TYPES.contains(&kind)))
}
