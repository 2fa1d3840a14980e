//! Expansion of variables, quotes and escapes in arguments, as a POSIX shell does it.
//!
//! No library is used, because the escape character can be chosen, and unknown variables are empty.

use std::iter::Peekable;
use std::str::Chars;

use crate::budget::Resource;
use crate::error::ErrorKind;
use crate::instruction::{Arg, Copy, HereDocument, Instruction, InstructionKind, Run, RunMount, Source};
use crate::mask_credentials;
use crate::pattern::{self, Wildcard};
use crate::scope::Scope;

/// The nesting of `${name:-${other}}` is limited, because expansion is recursive.
const DEPTH_MAX: usize = 32;
/// The maximum length of a word in an error.
const SHOWN_CHARACTERS_MAX: usize = 200;

const SPECIAL_PARAMETERS: [char; 7] = ['@', '*', '#', '?', '-', '$', '!'];

impl Instruction {
    /// Returns the instruction with the variables of its arguments replaced. Commands stay, because a shell expands them.
    pub fn expand(&self, scope: &Scope, escape: char) -> Result<Self, ErrorKind> {
        scope.budget.deduct(Resource::Instructions, 1)?;
        let text = |word: &str| expand(word, scope, Variables::Current, escape);
        let texts = |words: &[String]| words.iter().map(|word| text(word)).collect::<Result<Vec<_>, _>>();
        let optional = |word: &Option<String>| word.as_deref().map(text).transpose();
        let pairs = |pairs: &[(String, String)]| {
            pairs.iter().map(|(name, value)| Ok((text(name)?, text(value)?))).collect::<Result<Vec<_>, _>>()
        };
        let kind = match &self.kind {
            InstructionKind::Add(arguments) => InstructionKind::Add(expand_copy(arguments, scope, escape)?),
            InstructionKind::Copy(arguments) => InstructionKind::Copy(expand_copy(arguments, scope, escape)?),
            InstructionKind::Arg(args) => {
                let arg = |arg: &Arg| {
                    scope.budget.deduct(Resource::Arguments, 1)?;
                    scope.deduct_inherited(&arg.name)?;
                    Ok::<_, ErrorKind>(Arg { name: arg.name.clone(), default: optional(&arg.default)? })
                };
                InstructionKind::Arg(args.iter().map(arg).collect::<Result<_, _>>()?)
            }
            InstructionKind::Env(values) => InstructionKind::Env(pairs(values)?),
            InstructionKind::Label(values) => InstructionKind::Label(pairs(values)?),
            InstructionKind::Expose(ports) => InstructionKind::Expose(exposed_ports(&texts(ports)?, scope)?),
            InstructionKind::Run(run) => InstructionKind::Run(expand_mounts(run, scope, escape)?),
            InstructionKind::StopSignal(signal) => InstructionKind::StopSignal(stop_signal(text(signal)?)?),
            InstructionKind::User(user) => InstructionKind::User(text(user)?),
            InstructionKind::Volume(paths) => InstructionKind::Volume(
                texts(paths)?.iter().map(|path| volume_path(path)).collect::<Result<_, _>>()?,
            ),
            InstructionKind::WorkDir(path) => InstructionKind::WorkDir(text(path)?),
            kind @ (InstructionKind::Cmd(_)
            | InstructionKind::Entrypoint(_)
            | InstructionKind::HealthCheck(_)
            | InstructionKind::Maintainer(_)
            | InstructionKind::OnBuild(_)
            | InstructionKind::Shell(_)) => kind.clone(),
        };
        Ok(Self { line: self.line, text: self.text.clone(), kind })
    }
}

fn expand_copy(copy: &Copy, scope: &Scope, escape: char) -> Result<Copy, ErrorKind> {
    let text = |word: &str| expand(word, scope, Variables::Current, escape);
    let optional = |word: &Option<String>| word.as_deref().map(text).transpose();
    // A flag whose variable is not set is absent.
    let flag = |word| optional(word).map(|value| value.filter(|value| !value.is_empty()));
    let source = |source: &Source| match source {
        Source::Path(path) => text(path).map(Source::Path),
        Source::HereDocument(document) => expand_document(document, scope, escape).map(Source::HereDocument),
    };
    let exclude: Vec<String> = copy.exclude.iter().map(|pattern| text(pattern)).collect::<Result<_, _>>()?;
    scope.budget.deduct(Resource::ExcludeBytes, exclude.iter().map(String::len).sum())?;
    Ok(Copy {
        sources: copy.sources.iter().map(source).collect::<Result<_, _>>()?,
        destination: text(&copy.destination)?,
        from: optional(&copy.from)?,
        chown: flag(&copy.chown)?,
        chmod: flag(&copy.chmod)?,
        parents: copy.parents,
        exclude,
        checksum: flag(&copy.checksum)?,
        link: copy.link,
        keep_git_dir: copy.keep_git_dir,
        unpack: copy.unpack,
    })
}

/// Returns the ports and ranges in expanded words, without addresses and ports of the host, which images cannot publish.
fn exposed_ports(words: &[String], scope: &Scope) -> Result<Vec<String>, ErrorKind> {
    let container_port = |text: &str| {
        let port = text.rsplit(':').next().unwrap_or(text);
        scope.budget.deduct(Resource::Arguments, 1)?;
        scope.budget.deduct(Resource::Ports, range_length(port).unwrap_or(1))?;
        Ok(port.to_owned())
    };
    // A variable may contain several ports.
    words.iter().flat_map(|word| word.split_whitespace()).map(container_port).collect()
}

/// Returns the number of ports in `FIRST-LAST[/PROTOCOL]`.
fn range_length(text: &str) -> Option<usize> {
    let (first, last) = text.split('/').next()?.split_once('-')?;
    Some((first.parse::<u16>().ok()?..=last.parse().ok()?).len())
}

/// Checks the name or number of a signal, without which no container of the image could be created.
fn stop_signal(text: String) -> Result<String, ErrorKind> {
    const NAMES: &str = "ABRT ALRM BUS CHLD CLD CONT FPE HUP ILL INT IO IOT KILL PIPE POLL PROF PWR QUIT RTMAX RTMIN \
                         SEGV STKFLT STOP SYS TERM TRAP TSTP TTIN TTOU URG USR1 USR2 VTALRM WINCH XCPU XFSZ";
    let upper = text.to_ascii_uppercase();
    let name = upper.strip_prefix("SIG").unwrap_or(&upper);
    let is_up_to = |digits: &str, max: u8| digits.parse().is_ok_and(|number| (1..=max).contains(&number));
    let is_valid = match name.strip_prefix("RTMIN+").or_else(|| name.strip_prefix("RTMAX-")) {
        Some(offset) => is_up_to(offset, 30),
        None => is_up_to(&text, 64) || NAMES.split(' ').any(|known| known == name),
    };
    if is_valid { Ok(text) } else { Err(ErrorKind::InvalidSignal(text)) }
}

/// Returns the absolute path of a volume. The working directory does not matter.
fn volume_path(text: &str) -> Result<String, ErrorKind> {
    match text.trim() {
        "" => Err(ErrorKind::EmptyVolume),
        path if path.starts_with('/') => Ok(path.to_owned()),
        path => Ok(format!("/{path}")),
    }
}

/// Expands the options of mounts. The shell expands the command.
fn expand_mounts(run: &Run, scope: &Scope, escape: char) -> Result<Run, ErrorKind> {
    let option = |(name, value): (&String, &String)| {
        Ok((name.clone(), expand(value, scope, Variables::Current, escape)?))
    };
    let mount = |mount: &RunMount| {
        Ok::<_, ErrorKind>(RunMount { options: mount.options.iter().map(option).collect::<Result<_, _>>()? })
    };
    Ok(Run { mounts: run.mounts.iter().map(mount).collect::<Result<_, _>>()?, ..run.clone() })
}

fn expand_document(document: &HereDocument, scope: &Scope, escape: char) -> Result<HereDocument, ErrorKind> {
    if !document.expands {
        return Ok(document.clone());
    }
    let mut expander = Expander::new(&document.content, scope, Variables::Current, escape);
    let content = expander.run(Context::Document).map_err(|reason| failed(&document.name, reason))?;
    Ok(HereDocument { content, ..document.clone() })
}

/// Expands variables and removes quotes and escapes.
pub(crate) fn expand(
    word: &str,
    scope: &Scope,
    variables: Variables,
    escape: char,
) -> Result<String, ErrorKind> {
    scope.budget.deduct(Resource::Arguments, 1)?;
    Expander::new(word, scope, variables, escape).run(Context::Word).map_err(|reason| failed(word, reason))
}

/// The reason why a word cannot be expanded.
#[derive(Debug, thiserror::Error)]
enum ExpansionError {
    #[error(transparent)]
    Budget(ErrorKind),
    #[error("unexpected end of statement while looking for matching double-quote")]
    UnclosedDoubleQuote,
    #[error("unexpected end of statement while looking for matching single-quote")]
    UnclosedSingleQuote,
    #[error("syntax error: missing '}}'")]
    UnclosedBrace,
    #[error("syntax error: bad substitution")]
    BadSubstitution,
    #[error("variables are nested deeper than {DEPTH_MAX}")]
    TooDeep,
    #[error("unsupported modifier ({0}) in substitution")]
    Modifier(String),
    #[error("{0}: not allowed to be empty")]
    Empty(String),
    #[error("{name}: {message}")]
    Required { name: String, message: String },
}

fn failed(word: &str, reason: ExpansionError) -> ErrorKind {
    ErrorKind::Expansion {
        word: format::ellipsize(&mask_credentials(word), SHOWN_CHARACTERS_MAX),
        reason: reason.to_string(),
    }
}

/// The variables of a scope that a word can use.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Variables {
    Current,
    /// The arguments before the first stage.
    Global,
}

/// The text that is expanded, which decides about the meaning of quotes and its end.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Context {
    Word,
    /// Between double quotes.
    Quoted,
    /// In the braces of `${name:-word}`.
    Braces,
    /// In the braces of `${name#pattern}`. Escapes stay, as they belong to the pattern.
    Pattern,
    /// The pattern of `${name/pattern/word}`, which ends before the slash.
    Search,
    /// A here-document, in which quotes are text.
    Document,
}

struct Expander<'a> {
    letters: Peekable<Chars<'a>>,
    scope: &'a Scope,
    variables: Variables,
    escape: char,
    depth: usize,
}

impl<'a> Expander<'a> {
    fn new(text: &'a str, scope: &'a Scope, variables: Variables, escape: char) -> Self {
        Self { letters: text.chars().peekable(), scope, variables, escape, depth: 0 }
    }

    fn deduct(&self, resource: Resource, amount: usize) -> Result<(), ExpansionError> {
        self.scope.budget.deduct(resource, amount).map_err(ExpansionError::Budget)
    }

    /// Expands the text up to the end of its context.
    fn run(&mut self, context: Context) -> Result<String, ExpansionError> {
        let mut result = String::new();
        loop {
            if context == Context::Search && matches!(self.letters.peek(), Some('/' | '}')) {
                return Ok(result);
            }
            let Some(letter) = self.letters.next() else {
                return match context {
                    Context::Word | Context::Document => Ok(result),
                    Context::Quoted => Err(ExpansionError::UnclosedDoubleQuote),
                    Context::Braces | Context::Pattern | Context::Search => {
                        Err(ExpansionError::UnclosedBrace)
                    }
                };
            };
            match (letter, context) {
                ('"', Context::Quoted) | ('}', Context::Braces | Context::Pattern) => return Ok(result),
                ('"', Context::Word | Context::Braces | Context::Pattern | Context::Search) => {
                    result.push_str(&self.run(Context::Quoted)?)
                }
                ('\'', Context::Word | Context::Braces | Context::Pattern | Context::Search) => {
                    self.single_quoted(&mut result)?
                }
                ('$', _) => result.push_str(&self.variable()?),
                (letter, Context::Pattern | Context::Search) if letter == self.escape => {
                    result.push('\\');
                    result.extend(self.letters.next());
                }
                (letter, _) if letter == self.escape => self.escaped(context, &mut result),
                (letter, _) => result.push(letter),
            }
        }
    }

    fn single_quoted(&mut self, result: &mut String) -> Result<(), ExpansionError> {
        loop {
            match self.letters.next() {
                Some('\'') => return Ok(()),
                Some(letter) => result.push(letter),
                None => {
                    return Err(ExpansionError::UnclosedSingleQuote);
                }
            }
        }
    }

    /// Handles the letter after an escape character. In quotes, only some letters can be escaped.
    fn escaped(&mut self, context: Context, result: &mut String) {
        let Some(letter) = self.letters.next() else {
            result.push(self.escape);
            return;
        };
        let is_special = match context {
            Context::Word | Context::Braces | Context::Pattern | Context::Search => true,
            Context::Quoted => letter == '"' || letter == '$' || letter == self.escape,
            Context::Document => letter == '$' || letter == self.escape,
        };
        if !is_special {
            result.push(self.escape);
        }
        result.push(letter);
    }

    fn variable(&mut self) -> Result<String, ExpansionError> {
        if self.letters.next_if_eq(&'{').is_some() {
            return self.braces();
        }
        let name = self.name();
        // A dollar sign without a name is text.
        Ok(if name.is_empty() { "$".to_owned() } else { self.value(&name)?.unwrap_or_default() })
    }

    /// Reads the name of a variable, or a special parameter of the shell such as `$1` or `$$`. These have no value.
    fn name(&mut self) -> String {
        if let Some(letter) = self.letters.next_if(|letter| SPECIAL_PARAMETERS.contains(letter)) {
            return letter.to_string();
        }
        let is_number = self.letters.peek().is_some_and(char::is_ascii_digit);
        let is_part = |letter: &char| match is_number {
            true => letter.is_ascii_digit(),
            false => letter.is_ascii_alphanumeric() || *letter == '_',
        };
        std::iter::from_fn(|| self.letters.next_if(is_part)).collect()
    }

    fn value(&self, name: &str) -> Result<Option<String>, ExpansionError> {
        let value = match self.variables {
            Variables::Current => self.scope.get(name),
            Variables::Global => self.scope.get_global(name),
        };
        self.deduct(Resource::VariableBytes, value.map_or(0, str::len))?;
        Ok(value.map(str::to_owned))
    }

    /// Deducts the cost of translating a pattern, and of comparing it with a value.
    fn deduct_pattern(&self, pattern: &str, value: &str) -> Result<(), ExpansionError> {
        self.deduct(Resource::PatternSteps, (pattern.len() + 1).saturating_mul(pattern.len() + value.len()))
    }

    /// Replaces the first match of a pattern, or all of them.
    fn replace(
        &self,
        value: &str,
        (pattern, replacement): (&str, &str),
        is_global: bool,
    ) -> Result<String, ExpansionError> {
        self.deduct_pattern(pattern, value)?;
        let Some(regex) = pattern::compile(&pattern::to_regex(pattern, Wildcard::Text, false)) else {
            return Ok(value.to_owned());
        };
        let count = if is_global { regex.find_iter(value).count() } else { 1 };
        self.deduct(Resource::VariableBytes, count.saturating_mul(replacement.len()))?;
        Ok(regex.replacen(value, usize::from(!is_global), regex_lite::NoExpand(replacement)).into_owned())
    }

    /// Expands `${name}`, optionally with an operator and a word, after the opening brace.
    fn braces(&mut self) -> Result<String, ExpansionError> {
        let name = self.name();
        if name.is_empty() {
            return Err(ExpansionError::BadSubstitution);
        }
        self.depth += 1;
        if self.depth > DEPTH_MAX {
            return Err(ExpansionError::TooDeep);
        }
        let value = self.value(&name)?;
        let operator = self.letters.next().ok_or(ExpansionError::UnclosedBrace)?;
        let result = match operator {
            '}' => value.unwrap_or_default(),
            ':' => {
                let operator = self.letters.next().unwrap_or_default();
                self.default_value(operator, &name, value.filter(|value| !value.is_empty()))?
            }
            '-' | '+' | '?' => self.default_value(operator, &name, value)?,
            '#' | '%' => {
                let is_longest = self.letters.next_if_eq(&operator).is_some();
                let pattern = self.run(Context::Pattern)?;
                let value = value.unwrap_or_default();
                self.deduct_pattern(&pattern, &value)?;
                strip(&value, &pattern, operator, is_longest)
            }
            '/' => {
                let is_global = self.letters.next_if_eq(&'/').is_some();
                let pattern = self.run(Context::Search)?;
                self.letters.next_if_eq(&'/');
                let replacement = self.run(Context::Braces)?;
                self.replace(&value.unwrap_or_default(), (&pattern, &replacement), is_global)?
            }
            other => return Err(ExpansionError::Modifier(other.to_string())),
        };
        self.depth -= 1;
        Ok(result)
    }

    fn default_value(
        &mut self,
        operator: char,
        name: &str,
        value: Option<String>,
    ) -> Result<String, ExpansionError> {
        let word = self.run(Context::Braces)?;
        match (operator, value) {
            ('-', value) => Ok(value.unwrap_or(word)),
            ('+', Some(_)) => Ok(word),
            ('+', None) => Ok(String::new()),
            ('?', Some(value)) => Ok(value),
            ('?', None) if word.is_empty() => Err(ExpansionError::Empty(name.to_owned())),
            ('?', None) => Err(ExpansionError::Required { name: name.to_owned(), message: word }),
            (other, _) => Err(ExpansionError::Modifier(format!(":{other}"))),
        }
    }
}

/// Removes the shortest or longest match of a pattern from the start (`#`) or the end (`%`) of a value.
fn strip(value: &str, pattern: &str, side: char, is_longest: bool) -> String {
    let regex = match side {
        '#' => format!("^{}((?s:.*))$", pattern::to_regex(pattern, Wildcard::Text, !is_longest)),
        // The shorter the rest in front, the longer the match behind it.
        _ => format!(
            "^((?s:.*{}))(?:{})$",
            if is_longest { "?" } else { "" },
            pattern::to_regex(pattern, Wildcard::Text, false)
        ),
    };
    let rest =
        pattern::compile(&regex).and_then(|regex| regex.captures(value)?.get(1).map(|rest| rest.as_str()));
    rest.unwrap_or(value).to_owned()
}
