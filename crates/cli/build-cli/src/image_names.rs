//! The images that a Dockerfile reads, as far as a client can know them. Pure.

use std::collections::{BTreeMap, BTreeSet};

use dockerfile::{Dockerfile, Instruction, InstructionKind, Scope};

/// Returns the names after `FROM` and `from=` that are no earlier stages. The daemon reports the errors of the file.
pub(crate) fn find(file: &Dockerfile, args: &BTreeMap<String, String>) -> Vec<String> {
    // The architecture of the daemon is not known.
    let names = ["amd64", "arm64"].into_iter().flat_map(|architecture| find_for(architecture, file, args));
    BTreeSet::from_iter(names).into_iter().collect()
}

fn find_for(architecture: &str, file: &Dockerfile, args: &BTreeMap<String, String>) -> Vec<String> {
    let platform = [
        ("TARGETOS", "linux"),
        ("BUILDOS", "linux"),
        ("TARGETARCH", architecture),
        ("BUILDARCH", architecture),
    ];
    let mut scope =
        Scope::new(args.clone(), platform.map(|(name, value)| (name.into(), value.into())).into());
    let mut images = sources(&file.args, &mut scope, file.escape);
    for (index, stage) in file.stages.iter().enumerate() {
        scope.enter_stage(&[]);
        let base = scope.expand_global(&stage.base, file.escape);
        let names = base.into_iter().chain(sources(&stage.instructions, &mut scope, file.escape));
        images.extend(names.filter(|name| !has_stage(&file.stages[..index], name)));
    }
    images
}

pub(crate) fn has_stage(stages: &[dockerfile::Stage], name: &str) -> bool {
    stages.iter().flat_map(|stage| &stage.name).any(|own| own.eq_ignore_ascii_case(name))
}

fn sources(instructions: &[Instruction], scope: &mut Scope, escape: char) -> Vec<String> {
    let mut names = Vec::new();
    for instruction in instructions {
        match instruction.expand(scope, escape).map(|expanded| expanded.kind) {
            Ok(InstructionKind::Arg(args)) => args.iter().for_each(|arg| scope.declare(arg)),
            Ok(InstructionKind::Env(pairs)) => {
                pairs.iter().for_each(|(name, value)| scope.set_env(name, value))
            }
            Ok(InstructionKind::Copy(copy)) => names.extend(copy.from),
            Ok(InstructionKind::Run(run)) => {
                names.extend(run.mounts.iter().filter_map(|mount| mount.options.get("from")).cloned())
            }
            Ok(_) | Err(_) => {}
        }
    }
    names
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_found_behind_variables_and_in_mounts() {
        let text = "ARG A=x B=b\nFROM $A AS one\nFROM $B:$TARGETARCH\nCOPY --from=one / /\nCOPY --from=c / /\nRUN --mount=from=d x";
        let args = [("A".to_owned(), "a".to_owned())].into();

        assert_eq!(find(&Dockerfile::parse(text).unwrap(), &args), ["a", "b:amd64", "b:arm64", "c", "d"]);
    }
}
