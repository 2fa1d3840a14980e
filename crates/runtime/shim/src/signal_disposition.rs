//! Whether a signal reaches the init process of a container. The kernel discards one for which it has no handler.

use std::fs;

use crate::Signal;

/// Returns `true` if the process certainly neither catches the signal, nor blocks or awaits it.
pub(crate) fn is_unhandled(pid: i32, signal: Signal) -> bool {
    let read = |name| fs::read_to_string(format!("/proc/{pid}/{name}")).unwrap_or_default();
    // `sigtimedwait`, as in tini, unblocks the signals that it awaits. A runnable process may be in it too, and shows 0.
    let is_in_other_call = |function: String| function.len() > 1 && !function.contains("sigtimedwait");
    is_in_no_mask(&read("status"), signal)
        && is_in_other_call(read("wchan"))
        && is_in_no_mask(&read("status"), signal)
}

fn is_in_no_mask(status: &str, signal: Signal) -> bool {
    let mask =
        |name| u64::from_str_radix(status.lines().find_map(|line| line.strip_prefix(name))?.trim(), 16).ok();
    ["SigBlk:", "SigCgt:"]
        .into_iter()
        .all(|name| mask(name).is_some_and(|mask| mask >> (signal.number() - 1) & 1 == 0))
}
