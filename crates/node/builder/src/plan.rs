//! Selection of the stages that a target needs.

use std::collections::{BTreeMap, BTreeSet};

use dockerfile::{Dockerfile, Instruction, InstructionKind, Scope};
use image::Platform;

use crate::Error;
use crate::mount::source_stage;

/// Returns the index of the stage to build.
pub(crate) fn target(file: &Dockerfile, name: &str) -> Result<usize, Error> {
    if name.is_empty() {
        return Ok(file.stages.len() - 1);
    }
    find_stage(file, name, file.stages.len()).ok_or_else(|| Error::NoSuchTarget(name.to_owned()))
}

/// Returns an earlier stage by its name or number.
pub(crate) fn find_stage(file: &Dockerfile, name: &str, before: usize) -> Option<usize> {
    let earlier = &file.stages[..before];
    let by_name = earlier.iter().position(|stage| {
        stage.name.as_deref().is_some_and(|stage_name| stage_name.eq_ignore_ascii_case(name))
    });
    by_name.or_else(|| name.parse().ok().filter(|index| *index < before))
}

/// Returns the stages that a target is built from, with the target itself, in their order. `scope` has the arguments
/// before the first stage.
pub(crate) fn needed(file: &Dockerfile, target: usize, scope: &Scope) -> BTreeSet<usize> {
    let mut needed = BTreeSet::new();
    // A stage uses only earlier ones, so that each is visited once.
    let mut pending = BTreeSet::from([target]);
    while let Some(index) = pending.pop_last() {
        needed.insert(index);
        let stage = &file.stages[index];
        // An error is reported when the stage is built.
        let base = scope.expand_global(&stage.base, file.escape).unwrap_or_default();
        pending.extend(find_stage(file, &base, index));
        pending.extend(stage.instructions.iter().flat_map(|instruction| sources(file, instruction, index)));
    }
    needed
}

/// Returns the stages that an instruction of the stage `before` reads files from.
pub(crate) fn sources(file: &Dockerfile, instruction: &Instruction, before: usize) -> Vec<usize> {
    let names: Vec<&str> = match &instruction.kind {
        InstructionKind::Copy(copy) => copy.from.as_deref().into_iter().collect(),
        InstructionKind::Run(run) => run.mounts.iter().filter_map(source_stage).collect(),
        _ => Vec::new(),
    };
    if names.iter().any(|name| name.contains('$')) {
        // The name is known only when the instruction is executed.
        return (0..before).collect();
    }
    names.into_iter().filter_map(|name| find_stage(file, name, before)).collect()
}

/// Returns the arguments that describe the platform.
pub(crate) fn platform_args(platform: &Platform) -> BTreeMap<String, String> {
    let mut args = BTreeMap::new();
    for (prefix, platform) in [("TARGET", platform), ("BUILD", &Platform::host())] {
        args.insert(format!("{prefix}PLATFORM"), platform.to_string());
        args.insert(format!("{prefix}OS"), platform.os.clone());
        args.insert(format!("{prefix}ARCH"), platform.architecture.clone());
        args.insert(format!("{prefix}VARIANT"), platform.variant.clone().unwrap_or_default());
    }
    args
}

#[cfg(test)]
mod tests {
    use super::*;

    fn needed_for(text: &str, name: &str) -> Vec<usize> {
        let file = Dockerfile::parse(text).unwrap();
        let mut scope = Scope::default();
        for instruction in &file.args {
            let InstructionKind::Arg(args) = &instruction.kind else { panic!("{instruction:?}") };
            args.iter().for_each(|arg| scope.declare(arg));
        }
        needed(&file, target(&file, name).unwrap(), &scope).into_iter().collect()
    }

    #[test]
    fn only_stages_that_the_target_uses_are_built() {
        let text = "FROM a AS one\nFROM b AS two\nFROM one AS three\nCOPY --from=1 x y\nFROM c AS four\n\
                    FROM d\nRUN --mount=from=four true";

        assert_eq!(needed_for(text, ""), [3, 4]);
        assert_eq!(needed_for(text, "three"), [0, 1, 2]);
        assert_eq!(needed_for(text, "TWO"), [1]);
        assert_eq!(needed_for("FROM a\nFROM b\nFROM c\nCOPY --from=$X a b", ""), [0, 1, 2]);
        assert_eq!(needed_for("ARG X=two\nFROM a\nFROM b AS two\nFROM $X", ""), [1, 2]);
        let file = Dockerfile::parse(text).unwrap();
        assert!(matches!(target(&file, "five"), Err(Error::NoSuchTarget(_))));
    }
}
