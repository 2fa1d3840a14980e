//! Replaces the clocks, the waiting and the random numbers of the C library, through the linker (`build.rs`).
//!
//! Parameters would reach our own code only. This way tokio's timers, the keep-alives of HTTP/2, the validity of
//! certificates, keys and the order of hash maps all follow the simulation. Threads that do not simulate are not affected.

use std::cell::{Cell, RefCell};
use std::ffi::{CStr, c_char, c_int, c_long, c_uint, c_void};
use std::time::Duration;

use rand::rngs::StdRng;
use rand::{RngCore, SeedableRng};

use crate::clock;

thread_local! {
    /// The source of the kernel's random numbers; set in the thread that simulates.
    static ENTROPY: RefCell<Option<StdRng>> = const { RefCell::new(None) };
    static LAST_WAIT: Cell<Option<Wait>> = const { Cell::new(None) };
}

/// The time for which a runtime without work wanted to wait.
#[derive(Debug, Clone, Copy)]
pub enum Wait {
    For(Duration),
    Forever,
}

/// Starts to simulate in this thread, which must not have used random numbers yet.
pub fn activate(seed: u64) {
    ENTROPY.set(Some(StdRng::seed_from_u64(seed)));
}

/// Returns the wait of a runtime, if one has run out of work since the last call.
pub fn take_wait() -> Option<Wait> {
    LAST_WAIT.take()
}

/// Returns `true` if a runtime has run out of work.
pub fn is_waiting() -> bool {
    LAST_WAIT.get().is_some()
}

fn is_active() -> bool {
    ENTROPY.try_with(|entropy| entropy.borrow().is_some()).unwrap_or(false)
}

unsafe extern "C" {
    fn __real_clock_gettime(clock: c_int, time: *mut libc::timespec) -> c_int;
    fn __real_clock_nanosleep(
        clock: c_int,
        flags: c_int,
        time: *const libc::timespec,
        rest: *mut libc::timespec,
    ) -> c_int;
    fn __real_nanosleep(time: *const libc::timespec, rest: *mut libc::timespec) -> c_int;
    fn __real_epoll_wait(epoll: c_int, events: *mut c_void, count: c_int, timeout_ms: c_int) -> c_int;
    fn __real_getrandom(buffer: *mut c_void, length: usize, flags: c_uint) -> isize;
    fn __real_syscall(number: c_long, ...) -> c_long;
    fn __real_dlsym(library: *mut c_void, name: *const c_char) -> *mut c_void;
}

#[unsafe(no_mangle)]
unsafe extern "C" fn __wrap_clock_gettime(id: c_int, time: *mut libc::timespec) -> c_int {
    if !is_active() {
        // SAFETY: the arguments are those of the caller.
        return unsafe { __real_clock_gettime(id, time) };
    }
    let now = if id == libc::CLOCK_REALTIME { clock::wall() } else { clock::monotonic() };
    // SAFETY: the caller passes a pointer to a `timespec`.
    unsafe { time.write(libc::timespec { tv_sec: now.as_secs() as _, tv_nsec: now.subsec_nanos().into() }) };
    0
}

#[unsafe(no_mangle)]
unsafe extern "C" fn __wrap_clock_nanosleep(
    id: c_int,
    flags: c_int,
    time: *const libc::timespec,
    rest: *mut libc::timespec,
) -> c_int {
    // SAFETY: the arguments are those of the caller. `thread::sleep` passes a relative time, as to `nanosleep`.
    unsafe {
        if is_active() { __wrap_nanosleep(time, rest) } else { __real_clock_nanosleep(id, flags, time, rest) }
    }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn __wrap_nanosleep(time: *const libc::timespec, rest: *mut libc::timespec) -> c_int {
    if !is_active() {
        // SAFETY: the arguments are those of the caller.
        return unsafe { __real_nanosleep(time, rest) };
    }
    // SAFETY: the caller passes a pointer to a `timespec`.
    let time = unsafe { time.read() };
    crate::host::block_current(Duration::new(time.tv_sec as u64, time.tv_nsec as u32));
    0
}

/// Records until when a runtime would wait for its next timer, and returns without events.
#[unsafe(no_mangle)]
unsafe extern "C" fn __wrap_epoll_wait(
    epoll: c_int,
    events: *mut c_void,
    count: c_int,
    timeout_ms: c_int,
) -> c_int {
    if !is_active() {
        // SAFETY: the arguments are those of the caller.
        return unsafe { __real_epoll_wait(epoll, events, count, timeout_ms) };
    }
    LAST_WAIT.set(match u64::try_from(timeout_ms) {
        Ok(0) => None,
        Ok(timeout_ms) => Some(Wait::For(Duration::from_millis(timeout_ms))),
        Err(_) => Some(Wait::Forever),
    });
    0
}

#[unsafe(no_mangle)]
unsafe extern "C" fn __wrap_getrandom(buffer: *mut c_void, length: usize, flags: c_uint) -> isize {
    if !is_active() || length == 0 {
        // SAFETY: the arguments are those of the caller.
        return unsafe { __real_getrandom(buffer, length, flags) };
    }
    let mut bytes = vec![0; length];
    ENTROPY.with_borrow_mut(|entropy| entropy.as_mut().expect("it is active").fill_bytes(&mut bytes));
    // SAFETY: the caller passes a buffer of this length, which cannot overlap the new one.
    unsafe { std::ptr::copy_nonoverlapping(bytes.as_ptr(), buffer.cast(), length) };
    length as isize
}

/// ring asks for random numbers by the number of the system call.
#[unsafe(no_mangle)]
unsafe extern "C" fn __wrap_syscall(
    number: c_long,
    first: c_long,
    second: c_long,
    third: c_long,
    fourth: c_long,
    fifth: c_long,
    sixth: c_long,
) -> c_long {
    // SAFETY: the arguments are those of the caller. On x86-64 and arm64, variadic integers are passed like others.
    unsafe {
        match number {
            libc::SYS_getrandom => {
                __wrap_getrandom(first as *mut c_void, second as usize, third as c_uint) as c_long
            }
            _ => __real_syscall(number, first, second, third, fourth, fifth, sixth),
        }
    }
}

/// rand looks `getrandom` up by its name.
#[unsafe(no_mangle)]
unsafe extern "C" fn __wrap_dlsym(library: *mut c_void, name: *const c_char) -> *mut c_void {
    // SAFETY: the arguments are those of the caller, who passes a C string.
    unsafe {
        match CStr::from_ptr(name) == c"getrandom" {
            true => __wrap_getrandom as *mut c_void,
            false => __real_dlsym(library, name),
        }
    }
}
