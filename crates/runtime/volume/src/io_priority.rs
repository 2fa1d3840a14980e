//! The I/O priority of a thread, as in `ioprio_set(2)`. The schedulers BFQ and `mq-deadline` use it.

use std::marker::PhantomData;

use nix::libc::{SYS_ioprio_get, SYS_ioprio_set, c_long, syscall};

/// `IOPRIO_WHO_PROCESS`, which with the id 0 means the calling thread.
const THREAD: c_long = 1;
/// The lowest level of the class "best effort". The class "idle" could starve a thread that holds a lock.
const LOW: c_long = 2 << CLASS_SHIFT | 7;
const CLASS_SHIFT: u32 = 13;

/// Lowers the I/O priority of this thread until it is dropped. New threads would inherit it.
pub struct LowIoPriority {
    former: c_long,
    is_bound_to_its_thread: PhantomData<*const ()>,
}

impl LowIoPriority {
    pub fn enter() -> Self {
        let former = get();
        set(LOW);
        Self { former, is_bound_to_its_thread: PhantomData }
    }
}

impl Drop for LowIoPriority {
    fn drop(&mut self) {
        set(self.former);
    }
}

fn get() -> c_long {
    // SAFETY: The call takes only numbers.
    let priority = unsafe { syscall(SYS_ioprio_get, THREAD, 0) };
    // Some kernels report a level for the class "none", and refuse to set it.
    if priority >> CLASS_SHIFT > 0 { priority } else { 0 }
}

/// A refusal leaves the priority as it is, with which the work is still done.
fn set(priority: c_long) {
    // SAFETY: The call takes only numbers.
    unsafe { syscall(SYS_ioprio_set, THREAD, 0, priority) };
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn priority_is_low_until_the_drop() {
        let former = get();

        let guard = LowIoPriority::enter();
        let lowered = get();
        drop(guard);

        assert_eq!((lowered, get()), (LOW, former));
    }
}
