//! Parsing of instructions and stages.

use crate::budget::{INSTRUCTIONS_MAX, Resource};
use crate::directives::Directives;
use crate::error::{Error, ErrorKind, nearest};
use crate::flags::{Flags, invalid};
use crate::instruction::{
    Arg, Command, Copy, HealthCheck, HereDocument, Instruction, InstructionKind, Run, RunMount, Source,
};
use crate::lines::{self, LogicalLine};
use crate::{checks, mask_credentials, words};

const NAMES: [&str; 18] = [
    "ADD",
    "ARG",
    "CMD",
    "COPY",
    "ENTRYPOINT",
    "ENV",
    "EXPOSE",
    "FROM",
    "HEALTHCHECK",
    "LABEL",
    "MAINTAINER",
    "ONBUILD",
    "RUN",
    "SHELL",
    "STOPSIGNAL",
    "USER",
    "VOLUME",
    "WORKDIR",
];

/// The shortest time between two health checks, in nanoseconds.
const INTERVAL_MIN: i64 = 1_000_000;

/// A Dockerfile.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Dockerfile {
    /// The arguments before the first stage, for the names of base images.
    pub args: Vec<Instruction>,
    pub stages: Vec<Stage>,
    /// The escape character, `\` or `` ` ``.
    pub escape: char,
}

/// A build stage: a base image and the instructions on top of it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Stage {
    pub line: usize,
    /// The complete `FROM` instruction.
    pub text: String,
    /// The base image or an earlier stage; may contain variables.
    pub base: String,
    pub name: Option<String>,
    pub platform: Option<String>,
    pub instructions: Vec<Instruction>,
}

/// Returns a stage by its name or number.
pub fn find_stage(stages: &[Stage], name: &str) -> Option<usize> {
    let has_name = |stage: &Stage| stage.name.as_deref().is_some_and(|own| own.eq_ignore_ascii_case(name));
    stages.iter().position(has_name).or_else(|| name.parse().ok().filter(|index| *index < stages.len()))
}

impl Dockerfile {
    pub fn parse(text: &str) -> Result<Self, Error> {
        let (lines, Directives { escape, enforces_checks }) = lines::split(text)?;
        if let Some(line) = lines.get(INSTRUCTIONS_MAX) {
            return Err(Error { line: line.number, kind: ErrorKind::Limit(Resource::Instructions) });
        }
        let mut args = Vec::new();
        let mut stages: Vec<Stage> = Vec::new();
        for line in lines {
            let number = line.number;
            let located = |kind| Error { line: number, kind };
            let (name, rest) = words::split_first(&line.text);
            if name.eq_ignore_ascii_case("FROM") {
                let stage = parse_from(&line, rest).map_err(located)?;
                let is_duplicate =
                    stage.name.is_some() && stages.iter().any(|other| other.name == stage.name);
                if is_duplicate {
                    return Err(located(ErrorKind::DuplicateStage(stage.name.unwrap_or_default())));
                }
                stages.push(stage);
                continue;
            }
            let instruction = parse_instruction(line, escape).map_err(located)?;
            match (stages.last_mut(), &instruction.kind) {
                (Some(stage), _) => stage.instructions.push(instruction),
                (None, InstructionKind::Arg(_)) => args.push(instruction),
                (None, _) => return Err(located(ErrorKind::NoStage)),
            }
        }
        if stages.is_empty() {
            return Err(Error {
                line: 1,
                kind: if args.is_empty() { ErrorKind::Empty } else { ErrorKind::NoStage },
            });
        }
        let file = Self { args, stages, escape };
        if enforces_checks {
            checks::enforce(&file, text)?;
        }
        Ok(file)
    }
}

/// Parses an `ONBUILD` instruction that a base image has stored.
pub fn parse_trigger(text: &str) -> Result<Instruction, ErrorKind> {
    let (lines, Directives { escape, .. }) = lines::split(text).map_err(|error| error.kind)?;
    // Only here-documents have several lines.
    let line = lines.into_iter().next().ok_or(ErrorKind::Empty)?;
    parse_instruction(line, escape)
}

/// Parses an instruction of `docker commit --change` and `docker import --change`, which cannot change files.
pub fn parse_change(text: &str) -> Result<Instruction, ErrorKind> {
    let (name, _) = words::split_first(text);
    let name = name.to_ascii_uppercase();
    if !NAMES.contains(&name.as_str())
        || matches!(name.as_str(), "ADD" | "ARG" | "COPY" | "FROM" | "RUN" | "SHELL" | "MAINTAINER")
    {
        return Err(ErrorKind::InvalidChange(name));
    }
    let line = LogicalLine { number: 0, text: text.trim().to_owned(), here_documents: Vec::new() };
    parse_instruction(line, '\\')
}

fn parse_from(line: &LogicalLine, rest: &str) -> Result<Stage, ErrorKind> {
    let (flags, rest) = Flags::parse(rest, &["platform"])?;
    let words: Vec<&str> = rest.split_whitespace().collect();
    let (base, name) = match words.as_slice() {
        [base] => (*base, None),
        [base, word, name] if word.eq_ignore_ascii_case("AS") => (*base, Some(stage_name(name)?)),
        _ => {
            return Err(ErrorKind::ArgumentCount {
                instruction: "FROM",
                count: "either one or three arguments",
            });
        }
    };
    Ok(Stage {
        line: line.number,
        text: line.text.clone(),
        base: base.to_owned(),
        name,
        platform: flags.value("platform")?,
        instructions: Vec::new(),
    })
}

fn stage_name(text: &str) -> Result<String, ErrorKind> {
    let is_allowed = |letter: char| letter.is_ascii_alphanumeric() || matches!(letter, '-' | '_' | '.');
    // A number would stand for the position of a stage.
    if !text.starts_with(|first: char| first.is_ascii_alphabetic()) || !text.chars().all(is_allowed) {
        return Err(ErrorKind::InvalidStageName(text.to_owned()));
    }
    Ok(text.to_ascii_lowercase())
}

fn parse_instruction(line: LogicalLine, escape: char) -> Result<Instruction, ErrorKind> {
    let LogicalLine { number, text, here_documents } = line;
    let (word, rest) = words::split_first(&text);
    let name = word.to_ascii_uppercase();
    if matches!(
        name.as_str(),
        "ARG" | "ENV" | "EXPOSE" | "LABEL" | "STOPSIGNAL" | "USER" | "VOLUME" | "WORKDIR"
    ) {
        // They have no flags, and would take one for an argument.
        Flags::parse(rest, &[])?;
    }
    let kind = match name.as_str() {
        "ADD" => InstructionKind::Add(parse_copy("ADD", rest, here_documents, escape)?),
        "ARG" => InstructionKind::Arg(parse_args(rest, escape)?),
        "CMD" => InstructionKind::Cmd(parse_command(rest)?),
        "COPY" => InstructionKind::Copy(parse_copy("COPY", rest, here_documents, escape)?),
        "ENTRYPOINT" => InstructionKind::Entrypoint(parse_command(rest)?),
        "ENV" => InstructionKind::Env(parse_pairs("ENV", rest, escape)?),
        "EXPOSE" => InstructionKind::Expose(at_least_one("EXPOSE", words::split(rest, escape))?),
        "HEALTHCHECK" => InstructionKind::HealthCheck(parse_health_check(rest)?),
        "LABEL" => InstructionKind::Label(parse_pairs("LABEL", rest, escape)?),
        "MAINTAINER" => InstructionKind::Maintainer(exactly_one("MAINTAINER", rest)?),
        "ONBUILD" => InstructionKind::OnBuild(parse_on_build(rest, here_documents, escape)?),
        "RUN" => InstructionKind::Run(parse_run(rest, here_documents, escape)?),
        "SHELL" => InstructionKind::Shell(parse_shell(rest)?),
        "STOPSIGNAL" => InstructionKind::StopSignal(exactly_one("STOPSIGNAL", rest)?),
        "USER" => InstructionKind::User(exactly_one("USER", rest)?),
        "VOLUME" => {
            let paths = words::parse_json(rest)?.unwrap_or_else(|| words::split(rest, escape));
            InstructionKind::Volume(at_least_one("VOLUME", paths)?)
        }
        "WORKDIR" => InstructionKind::WorkDir(exactly_one("WORKDIR", rest)?),
        _ => return Err(ErrorKind::UnknownInstruction { nearest: nearest(&name, &NAMES), name }),
    };
    let text = if matches!(name.as_str(), "ADD" | "COPY") { mask_credentials(&text) } else { text };
    Ok(Instruction { line: number, kind, text })
}

fn at_least_one(instruction: &'static str, words: Vec<String>) -> Result<Vec<String>, ErrorKind> {
    if words.is_empty() {
        return Err(ErrorKind::ArgumentCount { instruction, count: "at least one argument" });
    }
    Ok(words)
}

fn exactly_one(instruction: &'static str, rest: &str) -> Result<String, ErrorKind> {
    if rest.is_empty() {
        return Err(ErrorKind::ArgumentCount { instruction, count: "exactly one argument" });
    }
    Ok(rest.to_owned())
}

fn parse_command(rest: &str) -> Result<Command, ErrorKind> {
    Ok(match words::parse_json(rest)? {
        Some(words) => Command::Exec(words),
        None => Command::Shell(rest.to_owned()),
    })
}

fn parse_shell(rest: &str) -> Result<Vec<String>, ErrorKind> {
    match words::parse_json(rest)? {
        Some(words) => at_least_one("SHELL", words),
        None => Err(ErrorKind::NotJson { instruction: "SHELL" }),
    }
}

fn parse_args(rest: &str, escape: char) -> Result<Vec<Arg>, ErrorKind> {
    let words = at_least_one("ARG", words::split(rest, escape))?;
    let parse = |word: String| {
        let (name, default) = match word.split_once('=') {
            Some((name, value)) => (name, Some(value.to_owned())),
            None => (word.as_str(), None),
        };
        if name.is_empty() {
            return Err(ErrorKind::NotAPair { instruction: "ARG", word });
        }
        Ok(Arg { name: name.to_owned(), default })
    };
    words.into_iter().map(parse).collect()
}

/// Parses `name=value …`, or the older form of one name and a value up to the end of the line.
fn parse_pairs(
    instruction: &'static str,
    rest: &str,
    escape: char,
) -> Result<Vec<(String, String)>, ErrorKind> {
    let words = at_least_one(instruction, words::split(rest, escape))?;
    if !words[0].contains('=') {
        let (name, value) = words::split_first(rest);
        if value.is_empty() {
            return Err(ErrorKind::NotAPair { instruction, word: name.to_owned() });
        }
        return Ok(vec![(name.to_owned(), value.to_owned())]);
    }
    let parse = |word: String| match word.split_once('=') {
        Some((name, value)) if !name.is_empty() => Ok((name.to_owned(), value.to_owned())),
        Some(_) | None => Err(ErrorKind::NotAPair { instruction, word }),
    };
    words.into_iter().map(parse).collect()
}

fn parse_copy(
    instruction: &'static str,
    rest: &str,
    here_documents: Vec<HereDocument>,
    escape: char,
) -> Result<Copy, ErrorKind> {
    const SHARED: [&str; 5] = ["chown", "chmod", "link", "parents", "exclude"];
    let own: &[&str] = match instruction {
        "ADD" => &["checksum", "keep-git-dir", "unpack"],
        _ => &["from"],
    };
    let (flags, rest) = Flags::parse(rest, &[&SHARED, own].concat())?;
    let split = || lines::split_words(rest, escape).into_iter().map(|(word, _)| word).collect();
    let mut words = words::parse_json(rest)?.unwrap_or_else(split);
    let destination = words.pop().unwrap_or_default();
    if lines::parse_redirection(&destination).is_some() {
        return Err(ErrorKind::HereDocumentDestination { instruction });
    }
    if words.is_empty() {
        return Err(ErrorKind::ArgumentCount { instruction, count: "at least two arguments" });
    }
    let mut here_documents = here_documents.into_iter();
    let source = |word: String| match lines::parse_redirection(&word) {
        Some(_) => here_documents.next().map_or(Source::Path(word), Source::HereDocument),
        None => Source::Path(word),
    };
    Ok(Copy {
        sources: words.into_iter().map(source).collect(),
        destination,
        from: flags.value("from")?.filter(|name| !name.is_empty()),
        chown: flags.value("chown")?,
        chmod: flags.value("chmod")?,
        parents: flags.boolean("parents")?.unwrap_or(false),
        exclude: flags.values("exclude")?,
        checksum: flags.value("checksum")?,
        link: flags.boolean("link")?.unwrap_or(false),
        keep_git_dir: flags.boolean("keep-git-dir")?,
        unpack: flags.boolean("unpack")?,
    })
}

fn parse_run(rest: &str, here_documents: Vec<HereDocument>, escape: char) -> Result<Run, ErrorKind> {
    let (flags, rest) = Flags::parse(rest, &["mount", "network", "security", "device"])?;
    if rest.is_empty() {
        return Err(ErrorKind::ArgumentCount { instruction: "RUN", count: "at least one argument" });
    }
    let network = flags.value("network")?;
    if let Some(name) = &network
        && !matches!(name.as_str(), "default" | "none" | "host")
    {
        return Err(invalid("network", name, "it is default, none or host"));
    }
    if let Some(mode) = flags.value("security")?
        && mode != "sandbox"
    {
        return Err(invalid("security", &mode, "steps always run with the default isolation, sandbox"));
    }
    if let Some(device) = flags.values("device")?.first() {
        return Err(invalid("device", device, "steps have no devices; use `run --device` and `commit`"));
    }
    let mounts = flags.values("mount")?.iter().map(|text| parse_mount(text)).collect();
    let command = match lines::split_words(rest, escape).as_slice() {
        [(word, Some(_))] => Command::Shell(word.clone()),
        _ => parse_command(rest)?,
    };
    Ok(Run { command, here_documents, mounts, network })
}

fn parse_mount(text: &str) -> RunMount {
    let option = |option: &str| {
        let (name, value) = option.split_once('=').unwrap_or((option, ""));
        (name.to_ascii_lowercase(), value.to_owned())
    };
    RunMount { options: text.split(',').map(option).collect() }
}

fn parse_on_build(rest: &str, here_documents: Vec<HereDocument>, escape: char) -> Result<String, ErrorKind> {
    if rest.is_empty() {
        return Err(ErrorKind::ArgumentCount { instruction: "ONBUILD", count: "at least one argument" });
    }
    let text = rest.to_owned();
    let documents = here_documents.iter().map(|document| format!("\n{}{}", document.content, document.name));
    let stored = text.clone() + &documents.collect::<String>();
    let (name, _) = words::split_first(rest);
    let name = name.to_ascii_uppercase();
    if matches!(name.as_str(), "ONBUILD" | "FROM" | "MAINTAINER") {
        return Err(ErrorKind::InvalidTrigger(name));
    }
    // An error is reported now instead of in a later build.
    parse_instruction(LogicalLine { number: 0, text, here_documents }, escape)?;
    Ok(stored)
}

fn parse_health_check(rest: &str) -> Result<HealthCheck, ErrorKind> {
    let names = ["interval", "timeout", "start-period", "start-interval", "retries"];
    let (flags, rest) = Flags::parse(rest, &names)?;
    let duration = |name: &str| match flags.value(name)? {
        None => Ok(0),
        Some(value) => match format::duration::parse(&value) {
            Ok(nanoseconds) if nanoseconds == 0 || nanoseconds >= INTERVAL_MIN => Ok(nanoseconds),
            Ok(_) => Err(invalid(name, &value, "it cannot be less than 1ms")),
            Err(_) => Err(invalid(name, &value, "a time is written like 30s or 1m30s")),
        },
    };
    let retries = match flags.value("retries")? {
        None => 0,
        Some(value) => value
            .parse::<i64>()
            .ok()
            .filter(|count| *count >= 0)
            .ok_or_else(|| invalid("retries", &value, "it is a number"))?,
    };
    let (kind, arguments) = words::split_first(rest);
    let command = match kind.to_ascii_uppercase().as_str() {
        "NONE" if arguments.is_empty() => return Ok(HealthCheck::default()),
        "CMD" if !arguments.is_empty() => parse_command(arguments)?,
        _ => return Err(ErrorKind::InvalidHealthCheck),
    };
    if command == Command::Exec(Vec::new()) {
        return Err(ErrorKind::InvalidHealthCheck);
    }
    Ok(HealthCheck {
        command: Some(command),
        interval: duration("interval")?,
        timeout: duration("timeout")?,
        start_period: duration("start-period")?,
        start_interval: duration("start-interval")?,
        retries,
    })
}
