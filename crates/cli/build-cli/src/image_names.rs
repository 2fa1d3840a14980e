//! The images that a Dockerfile reads, as far as a client can know them. Pure.

use std::collections::{BTreeMap, BTreeSet};

use dockerfile::{Dockerfile, Instruction, InstructionKind, Scope, find_stage};

/// Returns the images after `FROM` and `from=` in the stages that a target needs. The daemon reports the errors of the file.
pub(crate) fn find(file: &Dockerfile, target: Option<&str>, args: &BTreeMap<String, String>) -> Vec<String> {
    let target = target.and_then(|name| find_stage(&file.stages, name)).unwrap_or(file.stages.len() - 1);
    let mut images = BTreeSet::new();
    // The architecture of the daemon is not known.
    for architecture in ["amd64", "arm64"] {
        let platform = [
            ("TARGETOS", "linux"),
            ("BUILDOS", "linux"),
            ("TARGETARCH", architecture),
            ("BUILDARCH", architecture),
        ];
        let mut scope =
            Scope::new(args.clone(), platform.map(|(name, value)| (name.into(), value.into())).into());
        sources(&file.args, &mut scope, file.escape);
        let mut pending = BTreeSet::from([target]);
        while let Some(index) = pending.pop_last() {
            for (name, before) in names_of_stage(file, index, &mut scope) {
                match find_stage(&file.stages[..before], &name) {
                    Some(stage) => pending.insert(stage),
                    None => images.insert(name),
                };
            }
        }
    }
    images.into_iter().collect()
}

/// Returns what a stage and its base stages read, each with the position of the stage that names it.
fn names_of_stage(file: &Dockerfile, mut index: usize, scope: &mut Scope) -> Vec<(String, usize)> {
    let (mut stages, mut names) = (vec![index], Vec::new());
    while let Ok(base) = scope.expand_global(&file.stages[index].base, file.escape) {
        let Some(parent) = find_stage(&file.stages[..index], &base) else {
            names.push((base, index));
            break;
        };
        stages.push(parent);
        index = parent;
    }
    // A stage inherits the variables of its bases.
    scope.enter_stage(&[]);
    for index in stages.into_iter().rev() {
        names.extend(
            sources(&file.stages[index].instructions, scope, file.escape)
                .into_iter()
                .map(|name| (name, index)),
        );
    }
    names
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
    fn only_needed_stages_count_and_they_inherit_variables() {
        let text = "FROM a AS one\nARG I=b\nFROM one AS two\nCOPY --from=$I / /\nFROM c";
        let names = |target| find(&Dockerfile::parse(text).unwrap(), target, &BTreeMap::new()).join(" ");

        assert_eq!([Some("one"), Some("two"), None].map(names), ["a", "a b", "c"]);
    }

    #[test]
    fn names_are_found_behind_variables_and_in_mounts() {
        let text = "ARG A=x B=b\nFROM $A AS one\nFROM $B:$TARGETARCH\nCOPY --from=one / /\nCOPY --from=c / /\nRUN --mount=from=d x";
        let args = [("A".to_owned(), "a".to_owned())].into();

        assert_eq!(
            find(&Dockerfile::parse(text).unwrap(), None, &args),
            ["a", "b:amd64", "b:arm64", "c", "d"]
        );
    }
}
