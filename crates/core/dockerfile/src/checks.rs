//! The build checks that `# check=error=true` enforces: those of Docker that the text of a Dockerfile decides alone.

use std::mem::discriminant;

use crate::error::{Error, ErrorKind};
use crate::instruction::{Command, Instruction, InstructionKind};
use crate::parse::{Dockerfile, Stage};
use crate::{directives, words};

/// A check with Docker's name.
struct Check {
    name: &'static str,
    remedy: &'static str,
    /// Returns the line of the first violation.
    find: fn(&Dockerfile) -> Option<usize>,
}

const CHECKS: [Check; 12] = [
    Check {
        name: "ConsistentInstructionCasing",
        remedy: "write all instructions in upper case",
        find: inconsistent_casing,
    },
    Check {
        name: "StageNameCasing",
        remedy: "write the name of the stage in lower case",
        find: |file| {
            find_stage(file, |stage| stage.name.as_ref().is_some_and(|name| !stage.text.ends_with(name)))
        },
    },
    Check {
        name: "FromAsCasing",
        remedy: "write FROM and AS in the same case",
        find: |file| find_stage(file, has_mixed_keywords),
    },
    Check {
        name: "ReservedStageName",
        remedy: "give the stage another name",
        find: |file| find_stage(file, |stage| matches!(stage.name.as_deref(), Some("scratch" | "context"))),
    },
    Check {
        name: "RedundantTargetPlatform",
        remedy: "remove --platform=$TARGETPLATFORM",
        find: |file| find_stage(file, |stage| stage.platform.as_deref() == Some("$TARGETPLATFORM")),
    },
    Check { name: "JSONArgsRecommended", remedy: "write the command as a JSON array", find: shell_form },
    Check {
        name: "MaintainerDeprecated",
        remedy: "use the label org.opencontainers.image.authors",
        find: |file| find(file, |instruction| matches!(instruction.kind, InstructionKind::Maintainer(_))),
    },
    Check {
        name: "MultipleInstructionsDisallowed",
        remedy: "keep one instruction of this kind in the stage",
        find: |file| file.stages.iter().find_map(repeated_instruction),
    },
    Check {
        name: "LegacyKeyValueFormat",
        remedy: "write NAME=VALUE",
        find: |file| find(file, is_legacy_pair),
    },
    Check {
        name: "SecretsUsedInArgOrEnv",
        remedy: "use RUN --mount=type=secret",
        find: |file| find(file, declares_secret),
    },
    Check {
        name: "ExposeProtoCasing",
        remedy: "write the protocol in lower case",
        find: |file| find_port(file, |port| port.contains(char::is_uppercase)),
    },
    Check {
        name: "ExposeInvalidFormat",
        remedy: "name only the port of the container",
        find: |file| find_port(file, |port| port.contains(':')),
    },
];

/// Returns the first violation of a check that the text of the file does not skip.
pub(crate) fn enforce(file: &Dockerfile, text: &str) -> Result<(), Error> {
    let is_skipped =
        |name| directives::skipped_checks(text).any(|skipped| skipped == name || skipped == "all");
    let violations = CHECKS.into_iter().filter_map(|Check { name, remedy, find }| {
        let line = find(file).filter(|_| !is_skipped(name))?;
        Some(Error { line, kind: ErrorKind::Check { name, remedy } })
    });
    violations.min_by_key(|error| error.line).map_or(Ok(()), Err)
}

fn find_stage(file: &Dockerfile, violates: impl Fn(&Stage) -> bool) -> Option<usize> {
    file.stages.iter().find(|stage| violates(stage)).map(|stage| stage.line)
}

fn find(file: &Dockerfile, violates: impl Fn(&Instruction) -> bool) -> Option<usize> {
    let mut instructions = file.stages.iter().flat_map(|stage| &stage.instructions);
    instructions.find(|instruction| violates(instruction)).map(|instruction| instruction.line)
}

fn find_port(file: &Dockerfile, violates: fn(&str) -> bool) -> Option<usize> {
    find(file, |instruction| {
        let InstructionKind::Expose(ports) = &instruction.kind else { return false };
        ports.iter().any(|port| !port.contains('$') && violates(port))
    })
}

fn inconsistent_casing(file: &Dockerfile) -> Option<usize> {
    let first_with = |case: fn(char) -> bool| {
        let has_case = |text: &str| words::split_first(text).0.contains(case);
        find_stage(file, |stage| has_case(&stage.text))
            .or_else(|| find(file, |instruction| has_case(&instruction.text)))
    };
    first_with(char::is_uppercase).and(first_with(char::is_lowercase))
}

fn has_mixed_keywords(stage: &Stage) -> bool {
    let expected = if stage.text.starts_with('F') { "AS" } else { "as" };
    stage.name.is_some() && stage.text.split_whitespace().nth_back(1) != Some(expected)
}

fn shell_form(file: &Dockerfile) -> Option<usize> {
    // `SHELL` shows that the form is intended.
    if find(file, |instruction| matches!(instruction.kind, InstructionKind::Shell(_))).is_some() {
        return None;
    }
    find(file, |instruction| {
        matches!(
            instruction.kind,
            InstructionKind::Cmd(Command::Shell(_)) | InstructionKind::Entrypoint(Command::Shell(_))
        )
    })
}

fn repeated_instruction(stage: &Stage) -> Option<usize> {
    let mut seen = Vec::new();
    for Instruction { line, kind, text: _ } in &stage.instructions {
        if seen.contains(&discriminant(kind)) {
            return Some(*line);
        }
        if matches!(
            kind,
            InstructionKind::Cmd(_) | InstructionKind::Entrypoint(_) | InstructionKind::HealthCheck(_)
        ) {
            seen.push(discriminant(kind));
        }
    }
    None
}

fn is_legacy_pair(instruction: &Instruction) -> bool {
    matches!(instruction.kind, InstructionKind::Env(_) | InstructionKind::Label(_))
        && words::split(&instruction.text, '\\').get(1).is_some_and(|word| !word.contains('='))
}

fn declares_secret(instruction: &Instruction) -> bool {
    match &instruction.kind {
        InstructionKind::Arg(args) => args.iter().any(|arg| format::is_secret_name(&arg.name)),
        InstructionKind::Env(pairs) => pairs.iter().any(|(name, _)| format::is_secret_name(name)),
        _ => false,
    }
}
