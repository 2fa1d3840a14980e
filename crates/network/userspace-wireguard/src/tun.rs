//! The TUN link.

use std::fs::File;
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::OpenOptionsExt;
use std::os::unix::net::UnixDatagram;

use nix::errno::Errno;
use nix::libc;

/// The packets that wait for the process. One TCP stream loses hundreds per second with the default of 500.
const QUEUE_LENGTH: i32 = 4096;

/// Attaches to a persistent TUN link, which is created if it is missing. Each read or write is one IP packet, and does
/// not block.
///
/// The offloads for TCP and UDP stay off: the kernel segments VXLAN before the link nevertheless.
pub(crate) fn open(name: &str) -> io::Result<File> {
    if name.len() >= libc::IFNAMSIZ {
        return Err(Errno::ENAMETOOLONG.into());
    }
    let file = File::options().read(true).write(true).custom_flags(libc::O_NONBLOCK).open("/dev/net/tun")?;
    // A `struct ifreq`: the name, then a union.
    let mut request = [0_u8; size_of::<libc::ifreq>()];
    let flags = (libc::IFF_TUN | libc::IFF_NO_PI) as u16;
    request[..name.len()].copy_from_slice(name.as_bytes());
    request[libc::IFNAMSIZ..][..2].copy_from_slice(&flags.to_ne_bytes());
    // SAFETY: the descriptor is open, and the kernel copies one `ifreq` from and to a buffer of that size.
    Errno::result(unsafe { libc::ioctl(file.as_raw_fd(), libc::TUNSETIFF, request.as_mut_ptr()) })?;
    // SAFETY: the descriptor is open, and the argument is no pointer.
    Errno::result(unsafe { libc::ioctl(file.as_raw_fd(), libc::TUNSETPERSIST, 1_usize) })?;
    let socket = UnixDatagram::unbound()?;
    request[libc::IFNAMSIZ..][..4].copy_from_slice(&QUEUE_LENGTH.to_ne_bytes());
    // SAFETY: the descriptor is open, and the kernel copies one `ifreq` from a buffer of that size.
    let _needs_root_of_the_host =
        unsafe { libc::ioctl(socket.as_raw_fd(), libc::SIOCSIFTXQLEN, request.as_mut_ptr()) };
    Ok(file)
}
