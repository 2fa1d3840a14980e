//! Reduces the resident set of a long-running process.
//!
//! [`trim_heap`] frees memory. [`disable_fault_around`] does not: it keeps unused pages of the binary out of the resident
//! set, but they stay in the page cache until the kernel reclaims them.

mod fault_around;

pub use fault_around::disable_fault_around;

/// Returns free heap memory to the kernel. By itself, glibc returns only the end of each arena.
pub fn trim_heap() {
    // SAFETY: the allocator may be trimmed at any time.
    unsafe { libc::malloc_trim(0) };
}
