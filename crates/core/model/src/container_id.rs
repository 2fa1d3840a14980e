//! The id of a task's container, whose short form is the default host name.

use sha2::{Digest, Sha256};

use crate::TaskId;

/// Returns the id of a task's container, which is derived from the task, so that it need not be sent or stored.
pub fn container_id(task: TaskId) -> String {
    hex::encode(Sha256::digest(task.to_string()))
}

/// Returns `true` if the short form of a container's id can be its host name. Resolvers take a name of only digits
/// for an address, so that the container could not resolve its own name. Docker skips such ids too.
pub fn is_usable_as_hostname(container_id: &str) -> bool {
    !format::short_id(container_id).bytes().all(|byte| byte.is_ascii_digit())
}

impl TaskId {
    /// Returns the first id of a sequence that gives its container a usable host name.
    pub fn generate(mut next_bits: impl FnMut() -> u128) -> Self {
        loop {
            let id = Self::from_bits(next_bits());
            if is_usable_as_hostname(&container_id(id)) {
                return id;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn host_name_of_a_task_is_never_a_number() {
        let is_number = |id: TaskId| container_id(id)[..12].parse::<u64>().is_ok();
        let first = (0..).find(|bits| is_number(TaskId::from_bits(*bits))).unwrap();
        let mut sequence = first..;

        let generated = TaskId::generate(|| sequence.next().unwrap());

        assert_eq!(generated, TaskId::from_bits(first + 1));
        assert!((1..2000).all(|slot| !is_number(TaskId::of_slot("db", slot))));
    }
}
