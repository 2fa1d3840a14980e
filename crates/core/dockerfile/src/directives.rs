//! Parser directives: `# escape=`, `# syntax=` and `# check=` at the top of a file.

use crate::error::{Error, ErrorKind};

const NAMES: [&str; 3] = ["escape", "syntax", "check"];
/// The repositories of the frontend whose language this crate reads.
const FRONTENDS: [&str; 2] = ["/docker/dockerfile", "/docker/dockerfile-upstream"];

/// The directives of a file.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Directives {
    pub(crate) escape: char,
    /// Whether a violated build check is an error.
    pub(crate) enforces_checks: bool,
}

impl Directives {
    pub(crate) fn parse(text: &str) -> Result<Self, Error> {
        let mut directives = Self { escape: '\\', enforces_checks: false };
        let mut seen = Vec::new();
        for (index, line) in text.lines().enumerate().skip(usize::from(text.starts_with("#!"))) {
            let Some((directive, value)) = split(line) else { break };
            let located = |kind| Error { line: index + 1, kind };
            let invalid = || located(ErrorKind::InvalidDirective { directive, value: value.to_owned() });
            if seen.contains(&directive) {
                return Err(located(ErrorKind::DuplicateDirective(directive)));
            }
            seen.push(directive);
            match (directive, value) {
                ("escape", "\\") => {}
                ("escape", "`") => directives.escape = '`',
                ("syntax", image) if is_dockerfile_frontend(image) => {}
                ("syntax", image) => return Err(located(ErrorKind::OtherFrontend(image.to_owned()))),
                ("check", options) => {
                    directives.enforces_checks = parse_check(options).ok_or_else(invalid)?
                }
                _ => return Err(invalid()),
            }
        }
        Ok(directives)
    }
}

/// Returns the names after `# check=skip=`, also in comments before single instructions.
pub(crate) fn skipped_checks(text: &str) -> impl Iterator<Item = &str> {
    let values = text.lines().filter_map(split).filter(|(directive, _)| *directive == "check");
    let options = values.flat_map(|(_, value)| value.split(';')).filter_map(|option| option.split_once('='));
    options.filter(|(name, _)| name.trim() == "skip").flat_map(|(_, names)| names.split(',')).map(str::trim)
}

fn split(line: &str) -> Option<(&'static str, &str)> {
    let (name, value) = line.trim_start_matches([' ', '\t']).strip_prefix('#')?.split_once('=')?;
    Some((NAMES.into_iter().find(|known| name.trim().eq_ignore_ascii_case(known))?, value.trim()))
}

/// Returns `true` for any version of Docker's frontend, also in a mirror.
fn is_dockerfile_frontend(image: &str) -> bool {
    let name = image.split(['@', ' ', '\t']).next().unwrap_or(image);
    let repository =
        name.rsplit_once(':').filter(|(_, tag)| !tag.contains('/')).map_or(name, |(name, _)| name);
    name == "dockerfile.v0" || FRONTENDS.iter().any(|known| format!("/{repository}").ends_with(known))
}

/// Returns the option `error` of `skip=NAMES;error=true`, or `None` if the text is invalid.
fn parse_check(options: &str) -> Option<bool> {
    let mut is_error = false;
    for option in options.split(';').filter(|option| !option.trim().is_empty()) {
        let (name, value) = option.split_once('=')?;
        match (name.trim(), value.split_whitespace().next()?.to_ascii_lowercase().as_str()) {
            ("skip" | "experimental", _) => {}
            ("error", "true" | "1") => is_error = true,
            ("error", "false" | "0") => is_error = false,
            _ => return None,
        }
    }
    Some(is_error)
}
