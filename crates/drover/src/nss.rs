//! Keeps the Name Service Switch (NSS) of glibc from loading libraries of the host.
//!
//! Even a static glibc loads the modules that `/etc/nsswitch.conf` names, and with them the host's C library. If that has
//! another version than the one in the binary, the process crashes. Only `files` and `dns` are part of glibc itself.
//!
//! glibc also loads modules for character sets, but only after `setlocale` or `iconv_open`, which Drover does not call.

use std::ffi::{CStr, c_char, c_int};

/// The databases that `getaddrinfo` and the lookups of users and groups read, with their built-in sources.
const SOURCES: &[(&CStr, &CStr)] = &[
    (c"hosts", c"files dns"),
    (c"services", c"files"),
    (c"passwd", c"files"),
    (c"group", c"files"),
    (c"initgroups", c"files"),
];

unsafe extern "C" {
    /// Replaces a line of `/etc/nsswitch.conf` for this process; see `<nss.h>`.
    fn __nss_configure_lookup(database: *const c_char, sources: *const c_char) -> c_int;
}

/// Restricts all lookups of this process to the built-in sources. Call it before any thread is started.
pub fn use_builtin_sources() {
    for (database, sources) in SOURCES {
        // SAFETY: Both strings are static and end with a NUL.
        let status = unsafe { __nss_configure_lookup(database.as_ptr(), sources.as_ptr()) };
        assert_eq!(status, 0, "glibc has the NSS database {database:?}");
    }
}
