//! The actions of a profile for system calls by name, for any architecture.

use std::collections::HashMap;

use super::names;

pub(super) const ALLOW: u32 = 0x7fff_0000;
pub(super) const LOG: u32 = 0x7ffc_0000;
pub(super) const TRACE: u32 = 0x7ff0_0000;
pub(super) const ERRNO: u32 = 0x0005_0000;
pub(super) const RET_EPERM: u32 = ERRNO | libc::EPERM as u32;
pub(super) const RET_ENOSYS: u32 = ERRNO | libc::ENOSYS as u32;

/// The bits of an argument that the kernel reads if its type is `int`.
pub(super) const INT_MASK: u64 = 0xffff_ffff;

/// System calls of i386 that execute other ones: their name, the bits of the first argument that select the operation,
/// and the operations.
const MULTIPLEXERS: &[(&str, u64, &[&str])] =
    &[("socketcall", INT_MASK, names::SOCKETCALL), ("ipc", 0xffff, names::IPC)];

/// A profile whose conditions on capabilities and versions have been evaluated.
#[derive(Debug)]
pub(super) struct Policy<'a> {
    /// The action for system calls without one of their own.
    pub default: u32,
    pub calls: HashMap<&'a str, SyscallActions>,
    /// Applies the actions to 32-bit programs too; otherwise all their calls are refused.
    pub includes_32_bit: bool,
}

/// The actions for one system call.
#[derive(Debug, Default)]
pub(super) struct SyscallActions {
    /// Conditions with their actions; the first entry whose conditions all hold applies.
    pub conditional: Vec<(Vec<Comparison>, u32)>,
    pub unconditional: Option<u32>,
}

/// A condition on an argument.
#[derive(Clone, Copy, Debug)]
pub(super) struct Comparison {
    pub index: u32,
    pub operator: Operator,
    pub value: u64,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Operator {
    /// Equality of the bits in the mask.
    Equal {
        mask: u64,
    },
    NotEqual,
    Greater,
    GreaterOrEqual,
    Less,
    LessOrEqual,
}

/// Returns `true` if the action lets the system call proceed, or leaves that to a tracer.
pub(super) fn is_permissive(action: u32) -> bool {
    matches!(action & 0xffff_0000, ALLOW | LOG | TRACE)
}

impl<'a> Policy<'a> {
    /// Sets the action for a system call with any arguments, unless it has one.
    pub(super) fn add(&mut self, name: &'a str, action: u32) {
        self.calls.entry(name).or_default().unconditional.get_or_insert(action);
    }

    /// Adds an action for a system call whose first argument has this value in the bits of the mask.
    pub(super) fn add_for_first_argument(&mut self, name: &'a str, mask: u64, value: u64, action: u32) {
        let comparison = Comparison { index: 0, operator: Operator::Equal { mask }, value };
        self.calls.entry(name).or_default().conditional.push((vec![comparison], action));
    }

    /// Applies the actions for calls such as `socket` to the same operations of `socketcall` and `ipc`.
    ///
    /// The arguments of `socketcall` are in memory, which a filter cannot read. An operation that is refused for some
    /// arguments is therefore refused for all.
    pub(super) fn extend_to_multiplexers(&mut self) {
        for (multiplexer, mask, operations) in MULTIPLEXERS {
            let fallback = self.calls.get(multiplexer).and_then(|actions| actions.unconditional);
            for (operation, name) in (0..).zip(*operations).filter(|(_, name)| !name.is_empty()) {
                let Some(actions) = self.calls.get(name) else { continue };
                let mut conditional = actions.conditional.iter().map(|(_, action)| *action);
                let action = conditional.find(|action| !is_permissive(*action)).or(actions.unconditional);
                if let Some(action) = action.filter(|action| *action != fallback.unwrap_or(self.default)) {
                    self.add_for_first_argument(multiplexer, *mask, operation, action);
                }
            }
        }
    }
}
