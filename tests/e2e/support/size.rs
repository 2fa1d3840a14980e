//! The size of series and of loads.

/// Returns `true` if `FULL_SIZE` is set, as in `make test-release`.
pub fn is_full_size() -> bool {
    std::env::var_os("FULL_SIZE").is_some()
}

/// Returns the length of a series: a fifth unless [`is_full_size`], but at least two, since steps alternate.
pub fn repetitions(full_count: usize) -> usize {
    if is_full_size() { full_count } else { (full_count / 5).max(2) }
}
