//! Compiler for custom seccomp profiles in Docker's JSON format.
//!
//! A profile with 360 system calls takes 2 ms in an unoptimized build on a busy machine, so compiled filters are not
//! cached.

use std::collections::HashMap;

use libc::sock_filter;
use serde::Deserialize;

use super::abi::Architecture;
use super::policy::{ALLOW, Comparison, ERRNO, LOG, Operator, Policy, TRACE};
use super::program;
use crate::capability::CapabilitySet;

/// The longest program that the kernel accepts (`BPF_MAXINSNS`).
const INSTRUCTIONS_MAX: usize = 4096;
const ARGUMENTS: u32 = 6;

/// The reason why a profile cannot be compiled.
#[derive(Debug, thiserror::Error)]
pub enum SeccompError {
    #[error("decoding seccomp profile failed: {0}")]
    Decode(serde_json::Error),
    #[error(
        "seccomp profile has {instructions} instructions, but the kernel accepts at most {INSTRUCTIONS_MAX}"
    )]
    TooLong { instructions: usize },
    #[error("invalid seccomp profile: action {0:?} is not supported")]
    UnsupportedAction(String),
    #[error("invalid seccomp profile: operator {0:?} is not supported")]
    UnsupportedOperator(String),
    #[error("invalid seccomp profile: a system call has no argument {0}")]
    NoSuchArgument(u32),
    #[error("use either 'name' or 'names'")]
    NameAndNames,
    #[error("invalid kernel version {0:?}, expected for example \"4.8\"")]
    InvalidKernelVersion(String),
    #[error("read the kernel version: {0}")]
    ReadKernelVersion(nix::Error),
}

/// The fields of a profile that this compiler evaluates.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Profile {
    #[serde(default)]
    default_action: String,
    default_errno_ret: Option<u32>,
    #[serde(default)]
    architectures: Option<Vec<String>>,
    #[serde(default)]
    arch_map: Option<Vec<ArchitectureGroup>>,
    #[serde(default)]
    syscalls: Option<Vec<Rule>>,
}

/// The further interfaces that a profile covers on the hosts of one architecture.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct ArchitectureGroup {
    architecture: String,
    #[serde(default)]
    sub_architectures: Option<Vec<String>>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Rule {
    #[serde(default)]
    name: String,
    #[serde(default)]
    names: Option<Vec<String>>,
    action: String,
    errno_ret: Option<u32>,
    #[serde(default)]
    args: Option<Vec<Argument>>,
    #[serde(default)]
    includes: Option<Condition>,
    #[serde(default)]
    excludes: Option<Condition>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Condition {
    #[serde(default)]
    caps: Option<Vec<String>>,
    #[serde(default)]
    arches: Option<Vec<String>>,
    min_kernel: Option<String>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Argument {
    index: u32,
    value: u64,
    #[serde(default)]
    value_two: u64,
    op: String,
}

/// The values against which the conditions of rules are evaluated.
#[derive(Clone, Copy, Debug)]
pub(super) struct RuleContext {
    /// The container's bounding set.
    pub capabilities: CapabilitySet,
    /// The major and minor version of the kernel.
    pub kernel: (u32, u32),
    pub architecture: &'static Architecture,
}

/// Compiles a profile into a BPF program.
pub(super) fn compile(text: &str, context: RuleContext) -> Result<Vec<sock_filter>, SeccompError> {
    let profile: Profile = serde_json::from_str(text).map_err(SeccompError::Decode)?;
    let errno = profile.default_errno_ret;
    let default = action(&profile.default_action, errno)?;
    let includes_32_bit = includes_32_bit(&profile, context.architecture);
    let mut policy = Policy { default, calls: HashMap::new(), includes_32_bit };
    for rule in profile.syscalls.iter().flatten() {
        if applies(rule, context)? {
            add_rule(rule, errno, &mut policy)?;
        }
    }
    let program = program::compile(policy, context.architecture);
    if program.len() > INSTRUCTIONS_MAX {
        return Err(SeccompError::TooLong { instructions: program.len() });
    }
    Ok(program)
}

fn includes_32_bit(profile: &Profile, host: &Architecture) -> bool {
    let groups = profile.arch_map.iter().flatten().filter(|group| group.architecture == host.native.name);
    let mapped = groups.flat_map(|group| group.sub_architectures.iter().flatten());
    profile.architectures.iter().flatten().chain(mapped).any(|name| name == host.compat.name)
}

fn action(name: &str, errno: Option<u32>) -> Result<u32, SeccompError> {
    let data = errno.unwrap_or(libc::EPERM as u32) & 0xffff;
    Ok(match name {
        "SCMP_ACT_KILL" | "SCMP_ACT_KILL_THREAD" => 0,
        "SCMP_ACT_KILL_PROCESS" => 0x8000_0000,
        "SCMP_ACT_TRAP" => 0x0003_0000,
        "SCMP_ACT_ERRNO" => ERRNO | data,
        "SCMP_ACT_TRACE" => TRACE | data,
        "SCMP_ACT_LOG" => LOG,
        "SCMP_ACT_ALLOW" => ALLOW,
        other => return Err(SeccompError::UnsupportedAction(other.to_owned())),
    })
}

fn applies(rule: &Rule, context: RuleContext) -> Result<bool, SeccompError> {
    let capabilities = context.capabilities.names();
    let newer_than = |version: &Option<String>| match version {
        Some(version) => parse_kernel_version(version).map(|minimum| Some(context.kernel >= minimum)),
        None => Ok(None),
    };
    let none = Condition::default();
    let (includes, excludes) =
        (rule.includes.as_ref().unwrap_or(&none), rule.excludes.as_ref().unwrap_or(&none));
    let includes_own_arch = |arches: &Option<Vec<String>>| {
        arches.as_ref().map(|names| names.iter().any(|n| n == context.architecture.name))
    };
    let list = |names: &Option<Vec<String>>| names.clone().unwrap_or_default();

    let is_included = list(&includes.caps).iter().all(|name| capabilities.contains(name))
        && includes_own_arch(&includes.arches).unwrap_or(true)
        && newer_than(&includes.min_kernel)?.unwrap_or(true);
    let is_excluded = list(&excludes.caps).iter().any(|name| capabilities.contains(name))
        || includes_own_arch(&excludes.arches).unwrap_or(false)
        || newer_than(&excludes.min_kernel)?.unwrap_or(false);
    Ok(is_included && !is_excluded)
}

/// Parses a kernel version such as `4.8` or `6.1.0-13-amd64`.
pub(super) fn parse_kernel_version(version: &str) -> Result<(u32, u32), SeccompError> {
    let mut parts = version.split(|c: char| !c.is_ascii_digit()).map(str::parse);
    match (parts.next(), parts.next()) {
        (Some(Ok(version)), Some(Ok(revision))) => Ok((version, revision)),
        _ => Err(SeccompError::InvalidKernelVersion(version.to_owned())),
    }
}

fn add_rule<'a>(
    rule: &'a Rule,
    default_errno: Option<u32>,
    policy: &mut Policy<'a>,
) -> Result<(), SeccompError> {
    let names = rule.names.as_deref().unwrap_or_default();
    if !rule.name.is_empty() && !names.is_empty() {
        return Err(SeccompError::NameAndNames);
    }
    let action = action(&rule.action, rule.errno_ret.or(default_errno))?;
    let args = rule.args.iter().flatten().map(comparison).collect::<Result<Vec<_>, _>>()?;
    // As in runc, conditions on the same argument are alternatives.
    let repeats = |arg: &Comparison| args.iter().filter(|other| other.index == arg.index).count() > 1;
    let alternatives = match args.as_slice() {
        [] => Vec::new(),
        args if args.iter().any(repeats) => args.iter().map(|arg| vec![*arg]).collect(),
        args => vec![args.to_vec()],
    };
    // Unknown names are no error: profiles list system calls of all architectures and of newer kernels.
    for name in names.iter().chain([&rule.name]) {
        if args.is_empty() {
            policy.add(name, action);
        }
        let conditional = alternatives.iter().map(|args| (args.clone(), action));
        policy.calls.entry(name).or_default().conditional.extend(conditional);
    }
    Ok(())
}

fn comparison(arg: &Argument) -> Result<Comparison, SeccompError> {
    let Argument { index, value, value_two, ref op } = *arg;
    if index >= ARGUMENTS {
        return Err(SeccompError::NoSuchArgument(index));
    }
    let (operator, value) = match op.as_str() {
        "SCMP_CMP_EQ" => (Operator::Equal { mask: u64::MAX }, value),
        "SCMP_CMP_MASKED_EQ" => (Operator::Equal { mask: value }, value_two),
        "SCMP_CMP_NE" => (Operator::NotEqual, value),
        "SCMP_CMP_GT" => (Operator::Greater, value),
        "SCMP_CMP_GE" => (Operator::GreaterOrEqual, value),
        "SCMP_CMP_LT" => (Operator::Less, value),
        "SCMP_CMP_LE" => (Operator::LessOrEqual, value),
        other => return Err(SeccompError::UnsupportedOperator(other.to_owned())),
    };
    Ok(Comparison { index, operator, value })
}

#[cfg(test)]
mod tests {
    use super::super::abi::{AMD64, HOST};
    use super::super::policy::{RET_ENOSYS, RET_EPERM};
    use super::super::tests::Call;
    use super::*;

    const EINVAL: u32 = ERRNO | 22;

    fn circumstances() -> RuleContext {
        RuleContext {
            capabilities: CapabilitySet::for_container(&[], &[], false).unwrap(),
            kernel: (5, 10),
            architecture: HOST,
        }
    }

    fn compiled(rules: &str) -> Vec<sock_filter> {
        let text = format!(r#"{{"defaultAction":"SCMP_ACT_ERRNO","syscalls":[{rules}]}}"#);
        compile(&text, circumstances()).unwrap()
    }

    fn check(rules: &str, call: Call, expected: u32) {
        assert_eq!(call.verdict(&compiled(rules)), expected, "{rules} {call:?}");
    }

    fn compare(op: &str, value: u64, argument: u64, holds: bool) {
        let rules = format!(
            r#"{{"names":["read"],"action":"SCMP_ACT_ALLOW","args":[{{"index":3,"value":{value},"valueTwo":8,"op":"SCMP_CMP_{op}"}}]}}"#
        );
        let mut call = Call::new(libc::SYS_read);
        call.arguments[3] = argument;
        check(&rules, call, if holds { ALLOW } else { RET_EPERM });
    }

    #[test]
    fn arguments_are_compared_in_all_64_bits() {
        const BIG: u64 = 0x1_0000_0005;
        for (argument, order) in [(5, -1), (BIG - 1, -1), (BIG, 0), (BIG + 1, 1), (0x2_0000_0000, 1)] {
            compare("EQ", BIG, argument, order == 0);
            compare("NE", BIG, argument, order != 0);
            compare("LT", BIG, argument, order < 0);
            compare("LE", BIG, argument, order <= 0);
            compare("GT", BIG, argument, order > 0);
            compare("GE", BIG, argument, order >= 0);
        }
        compare("MASKED_EQ", 0x1_0000_000c, 0x8, true);
        compare("MASKED_EQ", 0x1_0000_000c, 0xfa, true);
        compare("MASKED_EQ", 0x1_0000_000c, 0x1_0000_0008, false);
        compare("MASKED_EQ", 0x1_0000_000c, 0xc, false);
    }

    #[test]
    fn all_arguments_of_a_rule_must_match_and_alternatives_need_one() {
        let rules = r#"{"names":["read"],"action":"SCMP_ACT_ALLOW","args":[
            {"index":0,"value":1,"op":"SCMP_CMP_EQ"},{"index":1,"value":2,"op":"SCMP_CMP_GE"}]}"#;
        let read = |arguments| Call { arguments, ..Call::new(libc::SYS_read) };
        check(rules, read([1, 2, 0, 0, 0, 0]), ALLOW);
        check(rules, read([1, 1, 0, 0, 0, 0]), RET_EPERM);
        check(rules, read([2, 2, 0, 0, 0, 0]), RET_EPERM);

        let rules = rules.replace(r#""index":1"#, r#""index":0"#).replace("GE", "EQ");
        check(&rules, read([1, 0, 0, 0, 0, 0]), ALLOW);
        check(&rules, read([2, 0, 0, 0, 0, 0]), ALLOW);
        check(&rules, read([3, 0, 0, 0, 0, 0]), RET_EPERM);
    }

    #[test]
    fn each_syscall_gets_the_action_of_its_rule() {
        let rules = r#"{"names":["read","write","no_such_call"],"action":"SCMP_ACT_ALLOW"},
            {"name":"fchmod","action":"SCMP_ACT_ERRNO","errnoRet":22},
            {"names":["mkdirat"],"action":"SCMP_ACT_KILL_PROCESS"},
            {"names":["socket"],"action":"SCMP_ACT_ERRNO","errnoRet":22,"args":[{"index":0,"value":40,"op":"SCMP_CMP_EQ"}]},
            {"names":["socket"],"action":"SCMP_ACT_ALLOW"}"#;

        check(rules, Call::new(libc::SYS_read), ALLOW);
        check(rules, Call::new(libc::SYS_write), ALLOW);
        check(rules, Call::new(libc::SYS_openat), RET_EPERM);
        check(rules, Call::new(libc::SYS_fchmod), EINVAL);
        check(rules, Call::new(libc::SYS_mkdirat), 0x8000_0000);
        check(rules, Call { arguments: [40, 0, 0, 0, 0, 0], ..Call::new(libc::SYS_socket) }, EINVAL);
        check(rules, Call { arguments: [2, 0, 0, 0, 0, 0], ..Call::new(libc::SYS_socket) }, ALLOW);
    }

    #[test]
    fn rules_depend_on_capabilities_architecture_and_kernel() {
        let rule = |condition: &str| format!(r#"{{"names":["read"],"action":"SCMP_ACT_ALLOW",{condition}}}"#);
        for (condition, applies) in [
            (r#""includes":{"caps":["CAP_CHOWN"]}"#, true),
            (r#""includes":{"caps":["CAP_SYS_ADMIN"]}"#, false),
            (r#""excludes":{"caps":["CAP_CHOWN"]}"#, false),
            (r#""excludes":{"caps":["CAP_SYS_ADMIN"]}"#, true),
            (r#""includes":{"arches":["amd64","arm64"]}"#, true),
            (r#""includes":{"arches":["s390x"]}"#, false),
            (r#""excludes":{"arches":["s390x"]}"#, true),
            (r#""includes":{"minKernel":"5.10"}"#, true),
            (r#""includes":{"minKernel":"5.11"}"#, false),
            (r#""excludes":{"minKernel":"4.8"}"#, false),
            (r#""args":null,"includes":{},"excludes":{}"#, true),
        ] {
            check(&rule(condition), Call::new(libc::SYS_read), if applies { ALLOW } else { RET_EPERM });
        }
    }

    #[test]
    fn default_allow_does_not_allow_other_architectures() {
        let text = r#"{"defaultAction":"SCMP_ACT_ALLOW","syscalls":[{"names":["fchmod"],"action":"SCMP_ACT_ERRNO"}]}"#;
        let program = compile(text, circumstances()).unwrap();

        let verdict = |call: Call| call.verdict(&program);
        assert_eq!(verdict(Call::new(libc::SYS_read)), ALLOW);
        assert_eq!(verdict(Call::new(libc::SYS_fchmod)), RET_EPERM);
        assert_eq!(verdict(Call::new(libc::SYS_fchmod | 0x4000_0000)), RET_EPERM);
        assert_eq!(verdict(Call { arch: 0x4000_0003, ..Call::new(15) }), RET_EPERM);
    }

    #[test]
    fn calls_that_are_newer_than_the_profile_are_not_implemented() {
        let rules = r#"{"names":["read","openat2"],"action":"SCMP_ACT_ALLOW"}"#;
        let open = format!(r#"{{"defaultAction":"SCMP_ACT_ALLOW","syscalls":[{rules}]}}"#);

        check(rules, Call::new(libc::SYS_close_range), RET_EPERM);
        check(rules, Call::new(libc::SYS_faccessat2), RET_ENOSYS);
        assert_eq!(Call::new(libc::SYS_faccessat2).verdict(&compile(&open, circumstances()).unwrap()), ALLOW);
    }

    #[test]
    fn rules_apply_to_32_bit_programs_if_the_profile_lists_them() {
        let verdict = |architectures: &str, name, argument| {
            let text = format!(
                r#"{{"defaultAction":"SCMP_ACT_ALLOW",{architectures},"syscalls":[
                {{"names":["bind","shmget"],"action":"SCMP_ACT_ERRNO","errnoRet":22}},
                {{"names":["socket"],"action":"SCMP_ACT_ERRNO","errnoRet":22,"args":[{{"index":0,"value":40,"op":"SCMP_CMP_EQ"}}]}}]}}"#
            );
            let program = compile(&text, RuleContext { architecture: &AMD64, ..circumstances() }).unwrap();
            Call::named(&AMD64.compat, name, argument).verdict(&program)
        };
        let listed = r#""architectures":["SCMP_ARCH_X86_64","SCMP_ARCH_X86"]"#;
        let mapped =
            r#""archMap":[{"architecture":"SCMP_ARCH_X86_64","subArchitectures":["SCMP_ARCH_X86"]}]"#;

        assert_eq!(verdict(r#""architectures":["SCMP_ARCH_X86_64"]"#, "read", 0), RET_EPERM);
        for (name, argument, expected) in [
            ("read", 0, ALLOW),
            ("socket", 2, ALLOW),
            ("socket", 1 << 32 | 40, EINVAL),
            // The operations socket, bind and connect, and shmget with a version.
            ("socketcall", 1, EINVAL),
            ("socketcall", 2, EINVAL),
            ("socketcall", 3, ALLOW),
            ("ipc", 1 << 16 | 23, EINVAL),
        ] {
            assert_eq!([listed, mapped].map(|text| verdict(text, name, argument)), [expected; 2], "{name}");
        }
    }

    #[test]
    fn jump_skips_a_long_list_of_alternatives() {
        let one = |value| {
            format!(
                r#"{{"names":["read"],"action":"SCMP_ACT_ALLOW","args":[{{"index":0,"value":{value},"op":"SCMP_CMP_EQ"}}]}}"#
            )
        };
        let rules = (0..100).map(one).collect::<Vec<_>>().join(",");
        let rules = format!(r#"{rules},{{"names":["write"],"action":"SCMP_ACT_ALLOW"}}"#);

        check(&rules, Call::new(libc::SYS_write), ALLOW);
        check(&rules, Call { arguments: [99, 0, 0, 0, 0, 0], ..Call::new(libc::SYS_read) }, ALLOW);
        check(&rules, Call { arguments: [100, 0, 0, 0, 0, 0], ..Call::new(libc::SYS_read) }, RET_EPERM);
    }

    #[test]
    fn invalid_profiles_are_refused_with_a_message() {
        for (text, words) in [
            ("no json", "decoding seccomp profile failed"),
            ("{}", r#"action "" is not supported"#),
            (r#"{"defaultAction":"SCMP_ACT_NOTIFY"}"#, "SCMP_ACT_NOTIFY"),
            (
                r#"{"defaultAction":"SCMP_ACT_ALLOW","syscalls":[{"name":"a","names":["b"],"action":"SCMP_ACT_ALLOW"}]}"#,
                "either",
            ),
            (
                r#"{"defaultAction":"SCMP_ACT_ALLOW","syscalls":[{"name":"read","action":"SCMP_ACT_ALLOW","args":[{"index":6,"value":0,"op":"SCMP_CMP_EQ"}]}]}"#,
                "argument 6",
            ),
        ] {
            let error = compile(text, circumstances()).unwrap_err().to_string();
            assert!(error.contains(words), "{text}: {error}");
        }
    }

    #[test]
    fn versions_of_kernels_are_read() {
        assert_eq!(parse_kernel_version("6.18.44-fc").unwrap(), (6, 18));
        assert_eq!(parse_kernel_version("4.8").unwrap(), (4, 8));
        assert!(parse_kernel_version("new").is_err());
    }

    #[test]
    fn profile_above_4096_instructions_is_refused() {
        let rule = |value| {
            format!(
                r#"{{"names":["read"],"action":"SCMP_ACT_ALLOW","args":[{{"index":0,"value":{value},"op":"SCMP_CMP_EQ"}}]}}"#
            )
        };
        let rules = (0..2000).map(rule).collect::<Vec<_>>().join(",");
        let text = format!(r#"{{"defaultAction":"SCMP_ACT_ERRNO","syscalls":[{rules}]}}"#);

        let error = compile(&text, circumstances()).map(drop).unwrap_err().to_string();

        assert!(error.ends_with("the kernel accepts at most 4096"), "{error}");
    }
}
