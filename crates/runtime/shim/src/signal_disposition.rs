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

/// Returns `true` if the signal is unhandled, and the process has not chosen to ignore it either, as one does to finish its work.
pub fn has_default_action(pid: i32, signal: Signal) -> bool {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).unwrap_or_default();
    is_outside_mask(&status, "SigIgn:", signal) && is_unhandled(pid, signal)
}

fn is_in_no_mask(status: &str, signal: Signal) -> bool {
    is_outside_mask(status, "SigBlk:", signal) && is_outside_mask(status, "SigCgt:", signal)
}

fn is_outside_mask(status: &str, name: &str, signal: Signal) -> bool {
    let text = status.lines().find_map(|line| line.strip_prefix(name));
    let mask = text.and_then(|text| u64::from_str_radix(text.trim(), 16).ok());
    mask.is_some_and(|mask| mask >> (signal.number() - 1) & 1 == 0)
}
