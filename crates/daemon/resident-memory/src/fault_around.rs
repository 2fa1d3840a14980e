//! Mapping of the binary page by page.
//!
//! At a page fault, Linux also maps the cached pages around it: 64 KiB, or a whole large folio. The functions that an idle
//! daemon runs are spread over the binary, so that most of it would count as resident. No `madvise(2)` prevents that,
//! but the kernel exempts ranges that are registered with `userfaultfd(2)` for write protection. No page is ever
//! protected here, and no fault waits for user space.

use std::io;
use std::ops::Range;
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd, RawFd};

// From `linux/userfaultfd.h`.
const UFFD_USER_MODE_ONLY: libc::c_int = 1;
const UFFD_API: u64 = 0xaa;
const UFFD_FEATURE_WP_ASYNC: u64 = 1 << 15;
const UFFDIO_REGISTER_MODE_WP: u64 = 2;
const UFFDIO_API: libc::Ioctl = libc::_IOWR::<UffdioApi>(0xaa, 0x3f);
const UFFDIO_REGISTER: libc::Ioctl = libc::_IOWR::<UffdioRegister>(0xaa, 0);

#[repr(C)]
struct UffdioApi {
    api: u64,
    features: u64,
    ioctls: u64,
}

#[repr(C)]
struct UffdioRegister {
    start: u64,
    len: u64,
    mode: u64,
    ioctls: u64,
}

/// Unmaps the code of this program. While the returned descriptor is open, only the pages that run are mapped again.
///
/// Fails without an effect before Linux 6.7, and where `userfaultfd(2)` is not permitted.
pub fn disable_fault_around() -> io::Result<OwnedFd> {
    let maps = std::fs::read("/proc/self/maps")?;
    let address = disable_fault_around as *const () as usize;
    let code = find_mapping(&String::from_utf8_lossy(&maps), address).ok_or(io::ErrorKind::NotFound)?;
    let descriptor = register(&code)?;
    // SAFETY: code is mapped from a file and never written, so its pages return with the same content.
    check(unsafe { libc::madvise(code.start as *mut _, code.len(), libc::MADV_DONTNEED) })?;
    Ok(descriptor)
}

/// Returns the mapping that contains an address, if it is the code of a file.
fn find_mapping(maps: &str, address: usize) -> Option<Range<usize>> {
    maps.lines().find_map(|line| {
        let (start, rest) = line.split_once('-')?;
        let (end, rest) = rest.split_once(" r-xp ")?;
        let range = usize::from_str_radix(start, 16).ok()?..usize::from_str_radix(end, 16).ok()?;
        (range.contains(&address) && rest.contains('/')).then_some(range)
    })
}

fn register(range: &Range<usize>) -> io::Result<OwnedFd> {
    // SAFETY: no memory is passed.
    let raw = check(
        unsafe { libc::syscall(libc::SYS_userfaultfd, libc::O_CLOEXEC | UFFD_USER_MODE_ONLY) } as RawFd
    )?;
    // SAFETY: the descriptor is new, and has no other owner.
    let descriptor = unsafe { OwnedFd::from_raw_fd(raw) };
    let mut api = UffdioApi { api: UFFD_API, features: UFFD_FEATURE_WP_ASYNC, ioctls: 0 };
    // SAFETY: the argument has the type that the request expects.
    check(unsafe { libc::ioctl(descriptor.as_raw_fd(), UFFDIO_API, &raw mut api) })?;
    let (start, len) = (range.start as u64, range.len() as u64);
    let mut registration = UffdioRegister { start, len, mode: UFFDIO_REGISTER_MODE_WP, ioctls: 0 };
    // SAFETY: the argument has the type that the request expects, and the content of the range does not change.
    check(unsafe { libc::ioctl(descriptor.as_raw_fd(), UFFDIO_REGISTER, &raw mut registration) })?;
    Ok(descriptor)
}

fn check(result: libc::c_int) -> io::Result<libc::c_int> {
    if result < 0 { Err(io::Error::last_os_error()) } else { Ok(result) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_code_of_a_file_is_selected() {
        let maps = "1000-2000 r-xp 0 fe:00 7 /bin/a-b\n2000-3000 rw-p 0 fe:00 7 /bin/a-b\n3000-4000 r-xp 0 00:00 0\n";

        let found = [0x1800, 0x2000, 0x3000].map(|address| find_mapping(maps, address));

        assert_eq!(found, [Some(0x1000..0x2000), None, None]);
    }

    #[test]
    fn code_is_registered_unless_the_kernel_lacks_the_feature() {
        let result = disable_fault_around();

        let smaps = std::fs::read_to_string("/proc/self/smaps").unwrap();
        let is_registered = smaps.lines().any(|line| line.contains(" ex ") && line.contains(" uw"));
        assert_eq!(is_registered, result.is_ok());
        if let Err(error) = result {
            assert!(
                matches!(error.raw_os_error(), Some(libc::ENOSYS | libc::EINVAL | libc::EPERM)),
                "{error}"
            );
        }
    }
}
