//! Whole Dockerfiles, as people write them.

#![allow(clippy::unwrap_used, reason = "a test stops where it fails")]

use std::collections::BTreeMap;

use dockerfile::{
    Arg, Command, Dockerfile, InstructionKind, ModeChange, Scope, Source, parse_change, parse_trigger,
};
use proptest::prelude::*;

fn parse(text: &str) -> Dockerfile {
    Dockerfile::parse(text).unwrap_or_else(|error| panic!("{error}: {text}"))
}

fn check_error(text: &str, expected: &str) {
    assert_eq!(Dockerfile::parse(text).unwrap_err().to_string(), expected, "{text}");
}

/// Returns the only instruction after `FROM`.
fn instruction(text: &str) -> InstructionKind {
    let mut stages = parse(&format!("FROM a\n{text}")).stages;
    let mut instructions = stages.remove(0).instructions;
    assert_eq!(instructions.len(), 1, "{text}");
    instructions.remove(0).kind
}

#[test]
fn stages_have_their_instructions() {
    let file = parse(
        "# syntax=docker/dockerfile:1\nARG VERSION=3\nfrom --platform=$BUILDPLATFORM golang:$VERSION AS Build\n\
         RUN make\n\nFROM scratch\nCOPY --from=build /app /\n",
    );

    let stages: Vec<_> = file
        .stages
        .iter()
        .map(|stage| (stage.line, stage.base.as_str(), stage.name.as_deref(), stage.instructions.len()))
        .collect();
    assert_eq!(stages, [(3, "golang:$VERSION", Some("build"), 1), (6, "scratch", None, 1)]);
    assert_eq!(file.stages[0].platform.as_deref(), Some("$BUILDPLATFORM"));
    assert_eq!(file.args.len(), 1);
}

#[test]
fn continued_lines_are_joined_without_comments() {
    let text = "FROM a\r\nRUN apt-get update && \\\r\n# a comment\r\n\r\n    apt-get install -y x \\  \r\n  y\r\nUSER b";
    let file = parse(text);

    let instructions = &file.stages[0].instructions;
    assert_eq!(instructions[0].text, "RUN apt-get update &&     apt-get install -y x   y");
    assert_eq!((instructions[0].line, instructions[1].line), (2, 7));
    let windows = parse("# escape=`\nFROM a\nRUN dir C:\\ `\n  x");
    assert_eq!(windows.stages[0].instructions[0].text, "RUN dir C:\\   x");
}

#[test]
fn here_documents_belong_to_their_instruction() {
    let InstructionKind::Run(run) = instruction("RUN <<-'EOF' cat\n\tone $HOME\n\tEOF") else { panic!() };
    assert_eq!(run.here_documents[0].content, "one $HOME\n");
    assert!(!run.here_documents[0].expands);

    let InstructionKind::Copy(copy) = instruction("COPY <<a.txt <<b.txt /srv/\n1\na.txt\n2\nb.txt") else {
        panic!()
    };
    let contents = copy.sources.iter().map(|source| match source {
        Source::HereDocument(document) => (document.name.as_str(), document.content.as_str()),
        Source::Path(path) => (path.as_str(), "path"),
    });
    assert_eq!(contents.collect::<Vec<_>>(), [("a.txt", "1\n"), ("b.txt", "2\n")]);
}

#[test]
fn here_documents_follow_tests_and_triggers() {
    let InstructionKind::Run(run) = instruction("RUN [ -f /x ] || cat <<EOF\na\nEOF") else { panic!() };
    assert_eq!(run.here_documents[0].content, "a\n");

    let InstructionKind::OnBuild(trigger) = instruction("ONBUILD RUN <<EOF\na\nb\nEOF") else { panic!() };
    assert_eq!(trigger, "RUN <<EOF\na\nb\nEOF");
    let InstructionKind::Run(run) = parse_trigger(&trigger).unwrap().kind else { panic!() };
    assert_eq!(run.here_documents[0].content, "a\nb\n");
}

#[test]
fn mounts_use_variables_and_commands_keep_them() {
    let file = parse("FROM a\nRUN --mount=type=cache,target=$path/y echo $path");
    let expanded = file.stages[0].instructions[0].expand(&scope(&[("path", "/x")]), file.escape).unwrap();

    let InstructionKind::Run(run) = expanded.kind else { panic!() };
    assert_eq!(run.mounts[0].options["target"], "/x/y");
    assert_eq!(run.command, Command::Shell("echo $path".to_owned()));
}

#[test]
fn commands_have_two_forms() {
    let exec = |words: &[&str]| Command::Exec(words.iter().map(|word| (*word).to_owned()).collect());
    for (text, expected) in [
        (r#"CMD ["a", "b c"]"#, exec(&["a", "b c"])),
        ("CMD a 'b c'", Command::Shell("a 'b c'".to_owned())),
        ("CMD ['a']", Command::Shell("['a']".to_owned())),
        ("CMD []", exec(&[])),
        (r#"CMD ["a"] # why"#, exec(&["a"])),
    ] {
        assert_eq!(instruction(text), InstructionKind::Cmd(expected), "{text}");
    }
}

#[test]
fn pairs_are_written_in_two_ways() {
    let env = |text: &str| match instruction(text) {
        InstructionKind::Env(pairs) => {
            pairs.into_iter().map(|(name, value)| format!("{name}={value}")).collect()
        }
        other => vec![format!("{other:?}")],
    };
    assert_eq!(env(r#"ENV A=b C="d e" F=g\ h I="#), ["A=b", "C=\"d e\"", "F=g\\ h", "I="]);
    assert_eq!(env("ENV A two  words"), ["A=two  words"]);
}

#[test]
fn errors_name_their_line() {
    for (text, expected) in [
        ("FROM a\n\nRUNN x", "on line 3: unknown instruction: RUNN (did you mean RUN?)"),
        ("FROM a\nCOPPY a b", "on line 2: unknown instruction: COPPY (did you mean COPY?)"),
        ("FROM a\nCOPY --form=b a b", "on line 2: unknown flag: --form (did you mean from?)"),
        ("FROM a\nCOPY a", "on line 2: COPY requires at least two arguments"),
        ("FROM a b", "on line 1: FROM requires either one or three arguments"),
        ("FROM a\nENV A", "on line 2: ENV names must not be blank, and are written NAME=VALUE: \"A\""),
        ("FROM a\nRUN", "on line 2: RUN requires at least one argument"),
        ("FROM a\nRUN <<EOF\nx", "on line 2: unterminated heredoc: no line has EOF alone"),
        ("FROM a\nSHELL bash", "on line 2: SHELL requires the arguments to be in JSON form"),
        ("FROM a\nONBUILD FROM b", "on line 2: FROM isn't allowed as an ONBUILD trigger"),
        (
            "FROM a\nRUN --network=x y",
            "on line 2: invalid value \"x\" for flag --network: it is default, none or host",
        ),
        ("# escape=x", "on line 1: invalid escape directive: \"x\""),
        ("# escape=`\n# escape=`", "on line 2: only one escape parser directive can be used"),
        (
            "FROM a AS 1b",
            "on line 1: invalid name for build stage: \"1b\": it begins with a letter, and has only letters, digits, \
             '-', '_' and '.'",
        ),
        (
            "FROM a\nCMD [\"a\", 1]",
            "on line 2: when using JSON array syntax, arrays must be comprised of strings only",
        ),
        (
            "FROM a\nHEALTHCHECK --interval=1us CMD a",
            "on line 2: invalid value \"1us\" for flag --interval: it cannot be less than 1ms",
        ),
        (
            "FROM a\nHEALTHCHECK CMD []",
            "on line 2: HEALTHCHECK is written HEALTHCHECK NONE, or HEALTHCHECK [flags] CMD command",
        ),
        ("FROM a AS x\nFROM b AS X", "on line 2: duplicate name x"),
        ("", "on line 1: file with no instructions"),
        (
            "RUN x\nFROM a",
            "on line 1: no build stage in current context: the first instruction must be FROM, or ARG before it",
        ),
    ] {
        check_error(text, &format!("dockerfile parse error {expected}"));
    }
}

#[test]
fn ports_and_volumes_belong_only_to_the_container() {
    let expand = |text: &str| {
        let file = parse(&format!("FROM a\n{text}"));
        match file.stages[0].instructions[0].expand(&scope(&[("ports", "53/udp 80")]), file.escape) {
            Ok(instruction) => match instruction.kind {
                InstructionKind::Expose(words) | InstructionKind::Volume(words) => words.join(","),
                other => format!("{other:?}"),
            },
            Err(error) => error.to_string(),
        }
    };

    assert_eq!(expand("EXPOSE 8080:81 127.0.0.1::82/tcp $ports"), "81,82/tcp,53/udp,80");
    assert_eq!(expand(r#"VOLUME ["/a b", "c"]"#), "/a b,/c");
    for empty in ["VOLUME $missing /a", r#"VOLUME [" "]"#] {
        assert_eq!(expand(empty), "VOLUME specified can not be an empty string", "{empty}");
    }
}

#[test]
fn changes_of_an_image_exclude_its_files() {
    assert!(parse_change("cmd x").is_ok());
    for text in ["RUN x", "FROM a", "ADD a b", "nonsense"] {
        let name = text.split(' ').next().unwrap().to_uppercase();
        assert_eq!(
            parse_change(text).unwrap_err().to_string(),
            format!("{name} is not a valid change command")
        );
    }
}

fn scope(pairs: &[(&str, &str)]) -> Scope {
    let mut scope = Scope::default();
    scope.enter_stage(&pairs.iter().map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>());
    scope
}

fn check_expansion(word: &str, expected: &str) {
    let file = parse(&format!("FROM a\nUSER {word}"));
    let scope = scope(&[("name", "a.tar.gz"), ("empty", ""), ("path", "/usr/lib/x")]);

    let expanded = file.stages[0].instructions[0].expand(&scope, file.escape);

    let shown = match expanded {
        Ok(instruction) => match instruction.kind {
            InstructionKind::User(user) => user,
            other => format!("{other:?}"),
        },
        Err(error) => error.to_string(),
    };
    assert_eq!(shown, expected, "{word}");
}

#[test]
fn variables_are_expanded_as_in_a_shell() {
    for (word, expected) in [
        ("$name-$missing-", "a.tar.gz--"),
        ("${name}x$", "a.tar.gzx$"),
        ("a$$b$1c${2}$@", "abc"),
        (r"\$name '$name' \${name}", "$name $name ${name}"),
        (r#""$name" "a\b" "\$x""#, r"a.tar.gz a\b $x"),
        ("${missing:-${name}}", "a.tar.gz"),
        ("${empty:-x}${empty-y}", "x"),
        ("${name:+x}${empty:+y}${empty+z}", "xz"),
        ("${name#*.} ${name##*.} ${name%.*} ${name%%.*}", "tar.gz gz a.tar a"),
        ("${path/lib/share} ${path//\\//_}", "/usr/share/x _usr_lib_x"),
        ("${path/$path/y} ${path/x}", "y /usr/lib/"),
        ("${missing:?set it}", "failed to process \"${missing:?set it}\": missing: set it"),
        ("${name", "failed to process \"${name\": syntax error: missing '}'"),
    ] {
        check_expansion(word, expected);
    }
}

#[test]
fn arguments_are_visible_where_they_are_declared() {
    let args = |pairs: &[(&str, &str)]| -> BTreeMap<String, String> {
        pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
    };
    let arg = |name: &str, default: Option<&str>| Arg {
        name: name.to_owned(),
        default: default.map(str::to_owned),
    };
    let given = args(&[("GIVEN", "1"), ("UNUSED", "2"), ("http_proxy", "p")]);
    let mut scope = Scope::new(given, args(&[("TARGETARCH", "amd64")]));
    scope.declare(&arg("BASE", Some("debian")));

    assert_eq!(scope.get("BASE"), Some("debian"));
    assert_eq!(scope.get("TARGETARCH"), Some("amd64"));
    scope.enter_stage(&["PATH=/bin".to_owned()]);
    assert_eq!((scope.get("BASE"), scope.get("TARGETARCH"), scope.get("GIVEN")), (None, None, None));
    for name in ["BASE", "TARGETARCH", "GIVEN", "UNSET"] {
        scope.declare(&arg(name, None));
    }
    scope.declare(&arg("PATH", Some("/x")));
    assert_eq!(scope.run_args(), ["BASE=debian", "GIVEN=1", "TARGETARCH=amd64"]);
    assert_eq!(scope.predefined_args(), ["http_proxy=p"]);
    assert_eq!(scope.get("PATH"), Some("/bin"));
    assert_eq!(scope.unused_build_args(), ["UNUSED"]);
    let parent = scope.stage_args().clone();
    scope.enter_stage(&[]);
    assert_eq!(scope.get("GIVEN"), None);
    scope.inherit_args(&parent);
    assert_eq!(scope.get("GIVEN"), Some("1"), "a stage has the arguments of the one that it is based on");
}

/// Expands all instructions, with the effect of `ENV` and `ARG` on later ones.
fn expand_all(text: &str) -> Result<(), String> {
    let file = Dockerfile::parse(text).map_err(|error| error.to_string())?;
    let mut scope = Scope::new([("GIVEN".to_owned(), "x".repeat(100_000))].into(), BTreeMap::new());
    scope.enter_stage(&[]);
    for instruction in file.stages.iter().flat_map(|stage| &stage.instructions) {
        match instruction.expand(&scope, file.escape).map_err(|error| error.to_string())?.kind {
            InstructionKind::Env(pairs) => pairs.iter().for_each(|(name, value)| scope.set_env(name, value)),
            InstructionKind::Arg(args) => args.iter().for_each(|arg| scope.declare(arg)),
            _ => {}
        }
    }
    Ok(())
}

#[test]
fn all_instructions_of_a_build_share_a_budget() {
    let long = format!("ENV A={}\n", "x".repeat(10_000));
    let usual = "ENV P=/opt/bin:$P V=${P%%:*}\nCOPY --exclude=*.o a b\nEXPOSE 8000-8100\n";

    assert_eq!(expand_all(&format!("FROM a\n{}", usual.repeat(300))), Ok(()));
    for (instructions, expected) in [
        ("ENV A=x\n".to_owned() + &"ENV A=$A$A$A$A\n".repeat(30), "8388608 bytes of variables"),
        (long.clone() + &"LABEL a=$A\n".repeat(1000), "bytes of variables"),
        (long.clone() + "COPY <<E /a\n" + &"$A".repeat(1000) + "\nE", "bytes of variables"),
        (long.clone() + "ENV B=${A//x/$A}", "bytes of variables"),
        ("ARG GIVEN\n".repeat(100), "bytes of variables"),
        (long.clone() + "ENV B=${A#$A}", "50000000 steps for patterns"),
        (long + &"COPY --exclude=$A a b\n".repeat(30), "262144 bytes of --exclude"),
        ("EXPOSE 1-65535/udp\n".repeat(4), "200000 exposed ports"),
        (format!("VOLUME {}", "a ".repeat(50_001)), "50000 arguments"),
        ("USER a\n".repeat(10_000), "line 10001: a build may have 10000 instructions"),
    ] {
        let error = expand_all(&format!("FROM a\n{instructions}")).unwrap_err();

        assert!(error.contains(expected), "{expected}: {error}");
    }
}

#[test]
fn triggers_count_as_instructions() {
    let (trigger, scope) = (parse_trigger("CMD a").unwrap(), Scope::default());

    let executed = (0..20_000).take_while(|_| trigger.expand(&scope, '\\').is_ok()).count();

    assert_eq!(executed, 10_000);
}

#[test]
fn here_documents_are_announced_as_in_a_shell() {
    for start in ["cat << EOF", "cat <<-\t'EOF' >x", "cat 3<<EOF", "echo $(( (1) << 2 )) '((' << EOF"] {
        let InstructionKind::Run(run) = instruction(&format!("RUN {start}\nhello\nEOF")) else { panic!() };
        assert_eq!(run.here_documents[0].content, "hello\n", "{start}");
    }
    for command in ["echo $((1 << 2)) $(( 1<<2 ))", "echo '<< a'", "cat <<< a", "true # << a"] {
        let InstructionKind::Run(run) = instruction(&format!("RUN {command}")) else { panic!() };
        assert_eq!(run.here_documents, [], "{command}");
    }
    assert_eq!(instruction("RUN << EOF\na\nEOF"), instruction("RUN <<EOF\na\nEOF"));
    assert_eq!(instruction("COPY << EOF /a\na\nEOF"), instruction("COPY <<EOF /a\na\nEOF"));
}

#[test]
fn other_frontends_are_refused() {
    for image in [
        "docker/dockerfile",
        "mirror:5000/docker/dockerfile:1-labs@sha256:0",
        "docker/dockerfile-upstream:master",
    ] {
        parse(&format!("# syntax = {image}\nFROM a"));
    }
    for image in ["example/frontend:1", "mydocker/dockerfile", "docker/dockerfile-x"] {
        let error = Dockerfile::parse(&format!("#!/bin/x\n#syntax={image}\nname: a")).unwrap_err();
        assert!(error.to_string().contains("line 2: the frontend"), "{error}");
    }
}

#[test]
fn checks_fail_a_build_on_request() {
    let valid = "FROM a AS b\nENV PUBLIC_KEY=\"a b\"\nEXPOSE ${P:-80}/tcp\nCMD [\"a\"]";
    for (line, name) in [
        ("run a", "ConsistentInstructionCasing"),
        ("FROM a AS C", "StageNameCasing"),
        ("FROM a as c", "FromAsCasing"),
        ("FROM a AS context", "ReservedStageName"),
        ("FROM --platform=$TARGETPLATFORM a", "RedundantTargetPlatform"),
        ("ENTRYPOINT a", "JSONArgsRecommended"),
        ("MAINTAINER a", "MaintainerDeprecated"),
        ("CMD []", "MultipleInstructionsDisallowed"),
        ("ENV a b=c", "LegacyKeyValueFormat"),
        ("ARG NPM_TOKEN", "SecretsUsedInArgOrEnv"),
        ("EXPOSE 80/TCP", "ExposeProtoCasing"),
        ("EXPOSE 80:80", "ExposeInvalidFormat"),
    ] {
        let with = |options: &str| Dockerfile::parse(&format!("# check={options}\n{valid}\n{line}"));

        let error = with("error=true").unwrap_err().to_string();

        assert!(error.contains(&format!("line 6: the check {name} failed")), "{error}");
        for options in ["error=false", "skip=all;error=true", &format!("error=true; skip=X,{name}")] {
            assert!(with(options).is_ok(), "{line} with {options}");
        }
    }
}

#[test]
fn options_without_an_effect_are_refused() {
    for (text, expected) in [
        ("FROM a\nRUN --device=a/gpu b", "line 2: invalid value \"a/gpu\" for flag --device"),
        ("FROM a\nRUN --security=insecure b", "line 2: invalid value \"insecure\""),
        ("FROM a\nWORKDIR --chown=1 /a", "line 2: unknown flag: --chown"),
        ("FROM a\nADD --keep-git-dir=yes a b", "line 2: invalid value \"yes\""),
        ("FROM a\nCOPY a <<E\nE", "line 2: COPY cannot accept a heredoc"),
        ("FROM a\nSTOPSIGNAL SIGRTMIN+3\nSTOPSIGNAL 9\nSTOPSIGNAL TREM", "invalid signal \"TREM\""),
        ("# check=eror=true\nFROM a", "line 1: invalid check directive"),
    ] {
        let error = expand_all(text).unwrap_err();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn empty_flags_are_absent() {
    let add = parse_trigger("ADD --chown=$A --chmod=$A --checksum=$A a b").unwrap();

    assert_eq!(add.expand(&scope(&[]), '\\').unwrap().kind, instruction("ADD a b"));
}

#[test]
fn modes_are_octal_or_symbolic() {
    for (text, before, file, directory) in [
        ("0750", 0o4644, 0o750, 0o750),
        ("+x", 0o640, 0o751, 0o751),
        ("u=rwX,go=rX", 0o600, 0o644, 0o755),
        ("u=rwX,go=rX", 0o700, 0o755, 0o755),
        ("g=u,o=", 0o604, 0o660, 0o660),
        ("a+r-w,u+s,+t", 0o722, 0o5544, 0o5544),
    ] {
        let change: ModeChange = text.parse().unwrap();
        assert_eq!((change.of_file(before), change.of_directory(before)), (file, directory), "{text}");
    }
    for text in ["99", "17777", "u", "+x,", "z+x", "g=ur", "+755", &"+x".repeat(129)] {
        assert!(text.parse::<ModeChange>().is_err(), "{text}");
    }
}

#[test]
fn credentials_of_sources_are_not_shown() {
    let add = parse_trigger("ADD https://a:b@c@h/x http://token@h ssh://git@h/x http://h/@y /a@b").unwrap();

    assert_eq!(add.text, "ADD https://xxxxx@h/x http://xxxxx@h ssh://git@h/x http://h/@y /a@b");
    assert!(!expand_all("FROM a\nADD http://token@h/${A /").unwrap_err().contains("token"));
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 500, ..ProptestConfig::default() })]

    #[test]
    fn modes_change_only_their_classes(text in "g([-+=]([rwxXst]{0,3}|[ugo])){1,3}", mode in 0..0o10000u32) {
        let changed = text.parse::<ModeChange>().unwrap().of_file(mode);
        prop_assert_eq!(changed & !0o2070, mode & !0o2070);
    }

    #[test]
    fn any_mode_is_parsed_or_refused(text in "[-+=,ugoarwxXst0-9é]{0,8}") {
        prop_assert!(text.parse::<ModeChange>().map_or(0, |change| change.of_directory(0o755)) <= 0o7777);
    }

    #[test]
    fn any_text_is_parsed_or_refused(lines in prop::collection::vec("(FROM a|RUN|COPY|ENV|#|ARG)?[ -~\\\\\n\"'<=$\\{\\}:]{0,30}", 0..12)) {
        let text = format!("FROM a\n{}", lines.join("\n"));
        if let Ok(file) = Dockerfile::parse(&text) {
            for instruction in file.stages.iter().flat_map(|stage| &stage.instructions) {
                let _either = instruction.expand(&scope(&[("a", "b")]), file.escape);
            }
        }
    }
}
