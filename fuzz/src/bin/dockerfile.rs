//! Dockerfiles with the expansion of all instructions, and the same text as a trigger, a change and ignore patterns.

#![no_main]

use dockerfile::{Dockerfile, IgnorePatterns, Instruction, InstructionKind, Scope};

libfuzzer_sys::fuzz_target!(|text: &str| {
    let _trigger = dockerfile::parse_trigger(text);
    let _change = dockerfile::parse_change(text);
    match Dockerfile::parse(text) {
        Ok(file) => expand(&file),
        Err(_) => ignore(text),
    }
});

fn expand(file: &Dockerfile) {
    let argument = |name: &str, value: &str| [(name.to_owned(), value.to_owned())].into();
    let mut scope = Scope::new(argument("B", "a.tar.gz"), argument("TARGETARCH", "amd64"));
    file.args.iter().for_each(|arg| execute(arg, &mut scope, file.escape));
    for stage in &file.stages {
        let _base = scope.expand_global(&stage.base, file.escape);
        scope.enter_stage(&["A=/usr/bin:/ü".to_owned()]);
        stage.instructions.iter().for_each(|instruction| execute(instruction, &mut scope, file.escape));
    }
}

fn execute(instruction: &Instruction, scope: &mut Scope, escape: char) {
    match instruction.expand(scope, escape).map(|instruction| instruction.kind) {
        Ok(InstructionKind::Arg(args)) => args.iter().for_each(|arg| scope.declare(arg)),
        Ok(InstructionKind::Env(pairs)) => pairs.iter().for_each(|(name, value)| scope.set_env(name, value)),
        Ok(InstructionKind::OnBuild(trigger)) => drop(dockerfile::parse_trigger(&trigger)),
        Ok(_) | Err(_) => {}
    }
}

/// Both ways to apply a `.dockerignore` file agree.
fn ignore(text: &str) {
    let path = "a/b.c";
    let selected = IgnorePatterns::select_ignored(text, &[path]);
    assert_eq!(IgnorePatterns::parse(text).is_ignored(path), selected == [path]);
}
