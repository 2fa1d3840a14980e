//! Compilation of a [`Policy`] into a BPF program.

use libc::{
    BPF_ABS, BPF_ALU, BPF_AND, BPF_JA, BPF_JEQ, BPF_JGE, BPF_JGT, BPF_JMP, BPF_K, BPF_LD, BPF_RET, BPF_W,
    sock_filter,
};

use super::abi::{ARM_PRIVATE_BASE, Abi, Architecture};
use super::policy::{Comparison, Operator, Policy, RET_ENOSYS, RET_EPERM, SyscallActions, is_permissive};

// Offsets in the kernel's `struct seccomp_data`.
pub(super) const NR_OFFSET: u32 = 0;
pub(super) const ARCH_OFFSET: u32 = 4;
pub(super) const ARGS_OFFSET: u32 = 16;

/// On x86-64, system calls of the x32 ABI have this bit set (`__X32_SYSCALL_BIT`).
const X32_SYSCALL_BIT: u32 = 0x4000_0000;
/// The number of ranges that one comparison skips. When the kernel loads a filter, it runs it for each system call.
const RANGES_PER_GROUP: usize = 12;

/// Compiles a policy. System calls of interfaces that it does not cover are refused.
pub(super) fn compile(mut policy: Policy<'_>, architecture: &Architecture) -> Vec<sock_filter> {
    policy.extend_to_multiplexers();
    let mut program = vec![load(ARCH_OFFSET)];
    let compat = policy.includes_32_bit.then_some(&architecture.compat);
    for abi in [&architecture.native].into_iter().chain(compat) {
        append_if_equal(&mut program, abi.audit_arch, compile_abi(&policy, abi));
    }
    program.push(ret(if is_permissive(policy.default) { RET_EPERM } else { policy.default }));
    program
}

fn compile_abi(policy: &Policy<'_>, abi: &Abi) -> Vec<sock_filter> {
    let calls: Vec<(u32, &SyscallActions)> =
        abi.calls().filter_map(|(number, name)| Some((number, policy.calls.get(name)?))).collect();
    let mut program = vec![load(NR_OFFSET)];
    if is_permissive(policy.default) {
        program.extend([jump(BPF_JGE, X32_SYSCALL_BIT, 0, 1), ret(RET_EPERM)]);
    }
    for (number, actions) in calls.iter().filter(|(_, actions)| !actions.conditional.is_empty()) {
        let rules = actions.conditional.iter().flat_map(|(args, action)| compile_rule(args, *action, abi));
        let otherwise = ret(actions.unconditional.unwrap_or(policy.default));
        append_if_equal(&mut program, *number, rules.chain([otherwise]).collect());
    }
    // A C library falls back from a new call to an older one only on `ENOSYS`. As in runc, that is the answer to calls
    // that are newer than all those in the profile.
    let newest = calls.iter().map(|(number, _)| *number).filter(|number| *number < ARM_PRIVATE_BASE).max();
    let unlisted = |number: u32| {
        let is_newer = newest.is_some_and(|newest| number > newest);
        if is_newer && !is_permissive(policy.default) { RET_ENOSYS } else { policy.default }
    };
    let actions = calls.iter().map(|(number, call)| (*number, call.unconditional.unwrap_or(policy.default)));
    for group in ranges(actions, unlisted).chunks(RANGES_PER_GROUP) {
        append_ranges(&mut program, group);
    }
    program.push(ret(unlisted(u32::MAX)));
    program
}

/// Divides the numbers up to the last call into ranges with one action. Each is given by the number after its last.
fn ranges(calls: impl Iterator<Item = (u32, u32)>, unlisted: impl Fn(u32) -> u32) -> Vec<(u32, u32)> {
    let mut ranges: Vec<(u32, u32)> = Vec::new();
    for (number, action) in calls {
        let next = ranges.last().map_or(0, |(end, _)| *end);
        let gap = (number > next).then(|| (number, unlisted(next)));
        for (end, action) in gap.into_iter().chain([(number + 1, action)]) {
            ranges.pop_if(|(_, last_action)| *last_action == action);
            ranges.push((end, action));
        }
    }
    ranges
}

/// Appends instructions that return the action of the accumulator's range, or fall through if it is above all ranges.
/// Ranges with the same action share their return instruction.
fn append_ranges(program: &mut Vec<sock_filter>, ranges: &[(u32, u32)]) {
    let Some((&(group_end, last_action), others)) = ranges.split_last() else { return };
    let (mut actions, mut comparisons) = (vec![last_action], Vec::new());
    for (index, &(end, action)) in others.iter().enumerate() {
        let position = actions.iter().position(|known| *known == action).unwrap_or_else(|| {
            actions.push(action);
            actions.len() - 1
        });
        comparisons.push(jump(BPF_JGE, end, 0, (others.len() - 1 - index + position) as u8));
    }
    program.push(jump(BPF_JGE, group_end, (comparisons.len() + actions.len()) as u8, 0));
    program.extend(comparisons);
    program.extend(actions.into_iter().map(ret));
}

/// Appends instructions that run `body` if the accumulator has this value; `body` must return on every path.
fn append_if_equal(program: &mut Vec<sock_filter>, value: u32, body: Vec<sock_filter>) {
    // The offset of a conditional jump has only eight bits.
    let skip = instruction(BPF_JMP | BPF_JA, u32::try_from(body.len()).unwrap_or(u32::MAX), 0, 0);
    program.extend([jump(BPF_JEQ, value, 1, 0), skip]);
    program.extend(body);
}

/// A symbolic jump target.
#[derive(Clone, Copy)]
enum JumpTarget {
    Next,
    /// The end of this comparison: the argument matches.
    Matched,
    /// The end of the rule: it does not apply.
    Mismatch,
}

/// An instruction with symbolic jump targets.
enum SymbolicInstruction {
    Plain(sock_filter),
    Compare { test: u32, value: u32, if_true: JumpTarget, if_false: JumpTarget },
}

/// Compiles a rule: returns the action if all arguments match, falls through otherwise.
fn compile_rule(args: &[Comparison], action: u32, abi: &Abi) -> Vec<sock_filter> {
    let tests: Vec<_> = args.iter().map(|arg| compile_comparison(arg, abi)).collect();
    let total: usize = tests.iter().map(Vec::len).sum::<usize>() + 1;
    let mut program = Vec::with_capacity(total);
    for test in tests {
        let test_end = program.len() + test.len();
        for step in test {
            let position = program.len() + 1;
            let distance = |target: JumpTarget| match target {
                JumpTarget::Next => 0,
                JumpTarget::Matched => test_end - position,
                JumpTarget::Mismatch => total - position,
            };
            program.push(match step {
                SymbolicInstruction::Plain(instruction) => instruction,
                SymbolicInstruction::Compare { test, value, if_true, if_false } => {
                    // A rule has at most six arguments with six instructions each, which an 8-bit jump offset can
                    // skip.
                    jump(test, value, distance(if_true) as u8, distance(if_false) as u8)
                }
            });
        }
    }
    program.push(ret(action));
    program
}

/// Compiles a comparison of a 64-bit argument, which BPF can only load in two 32-bit halves.
fn compile_comparison(comparison: &Comparison, abi: &Abi) -> Vec<SymbolicInstruction> {
    use JumpTarget::{Matched, Mismatch, Next};
    use SymbolicInstruction::Plain;

    let Comparison { index, operator, value } = *comparison;
    let (high, low) = ((value >> 32) as u32, value as u32);
    let (load_high, load_low) =
        (Plain(load(ARGS_OFFSET + 8 * index + 4)), Plain(load(ARGS_OFFSET + 8 * index)));
    let is = |test, value, if_true, if_false| SymbolicInstruction::Compare { test, value, if_true, if_false };
    let equal = |load, mask: u32, value| match mask {
        0 if value == 0 => Vec::new(),
        u32::MAX => vec![load, is(BPF_JEQ, value, Next, Mismatch)],
        _ => vec![load, Plain(and(mask)), is(BPF_JEQ, value, Next, Mismatch)],
    };
    let (mut upper, lower) = match operator {
        Operator::Equal { mask } => {
            (equal(load_high, (mask >> 32) as u32, high), equal(load_low, mask as u32, low))
        }
        Operator::NotEqual => (
            vec![load_high, is(BPF_JEQ, high, Next, Matched)],
            vec![load_low, is(BPF_JEQ, low, Mismatch, Next)],
        ),
        Operator::Greater | Operator::GreaterOrEqual => {
            let test = if matches!(operator, Operator::Greater) { BPF_JGT } else { BPF_JGE };
            let upper = vec![load_high, is(BPF_JGT, high, Matched, Next), is(BPF_JEQ, high, Next, Mismatch)];
            (upper, vec![load_low, is(test, low, Next, Mismatch)])
        }
        Operator::Less | Operator::LessOrEqual => {
            let test = if matches!(operator, Operator::Less) { BPF_JGE } else { BPF_JGT };
            let upper = vec![load_high, is(BPF_JGE, high, Next, Matched), is(BPF_JEQ, high, Next, Mismatch)];
            (upper, vec![load_low, is(test, low, Mismatch, Next)])
        }
    };
    // A 64-bit program can make a 32-bit call with upper halves that the filter sees, and the call ignores.
    if abi.is_32_bit {
        upper.clear();
    }
    upper.extend(lower);
    upper
}

fn load(offset: u32) -> sock_filter {
    instruction(BPF_LD | BPF_W | BPF_ABS, offset, 0, 0)
}

fn and(mask: u32) -> sock_filter {
    instruction(BPF_ALU | BPF_AND | BPF_K, mask, 0, 0)
}

fn jump(test: u32, value: u32, if_true: u8, if_false: u8) -> sock_filter {
    instruction(BPF_JMP | test | BPF_K, value, if_true, if_false)
}

fn ret(action: u32) -> sock_filter {
    instruction(BPF_RET | BPF_K, action, 0, 0)
}

fn instruction(code: u32, k: u32, jt: u8, jf: u8) -> sock_filter {
    sock_filter { code: code as u16, jt, jf, k }
}

#[cfg(test)]
mod tests {
    use super::super::tests::Call;
    use super::*;

    #[test]
    fn each_number_gets_the_action_of_its_range() {
        for (count, actions) in (0..40).flat_map(|count| [2, 3, 40].map(|actions| (count, actions))) {
            let ranges: Vec<_> = (0..count).map(|range| (2 * range + 2, range % actions)).collect();
            let mut program = vec![load(NR_OFFSET)];

            ranges.chunks(RANGES_PER_GROUP).for_each(|group| append_ranges(&mut program, group));
            program.push(ret(RET_ENOSYS));

            for number in 0..100 {
                let expected = if number < 2 * count { number / 2 % actions } else { RET_ENOSYS };
                assert_eq!(Call::new(number.into()).verdict(&program), expected, "{number} in {ranges:?}");
            }
        }
    }
}
