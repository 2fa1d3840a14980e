//! Reduces the resident set of a long-running process.

/// Returns free heap memory to the kernel. By itself, glibc returns only the end of each arena.
pub fn trim_heap() {
    // SAFETY: the allocator may be trimmed at any time.
    unsafe { libc::malloc_trim(0) };
}
