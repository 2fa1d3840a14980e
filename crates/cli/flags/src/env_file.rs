//! Files of `KEY=VALUE` lines.
//!
//! No library is used, because `dotenvy` interprets quotes and variables, which docker takes literally.

use crate::{InvalidFlag, Result, refuse};

/// A lookup of environment variables of the client.
pub type Environment<'a> = &'a dyn Fn(&str) -> Option<String>;

/// Parses a file of environment variables. One without a value gets that of the client, or is left out.
pub fn variables(path: &str, environment: Environment<'_>) -> Result<Vec<String>> {
    let mut variables = Vec::new();
    for line in lines(path, "env file")? {
        match line.split_once('=') {
            Some((name, value)) => {
                variables.push(format!("{}={value}", validate_name(name, &line, path, "env file")?))
            }
            None => {
                let name = validate_name(&line, &line, path, "env file")?;
                if let Some(value) = environment(name) {
                    variables.push(format!("{name}={value}"));
                }
            }
        }
    }
    Ok(variables)
}

/// Parses a file of labels. One without a value is left out, as in Docker.
pub fn labels(path: &str) -> Result<Vec<String>> {
    let mut labels = Vec::new();
    for line in lines(path, "label file")? {
        let name = line.split_once('=').map_or(line.as_str(), |(name, _)| name);
        validate_name(name, &line, path, "label file")?;
        if line.contains('=') {
            labels.push(line);
        }
    }
    Ok(labels)
}

/// Returns the lines of a file, except empty ones and comments.
fn lines(path: &str, kind: &str) -> Result<Vec<String>> {
    let bytes = std::fs::read(path).map_err(|error| open_error(path, &error))?;
    let text = text_file::decode(&bytes)
        .map_err(|error| InvalidFlag::new(format!("invalid {kind} ({path}): {error}")))?;
    let lines = text.lines().map(str::trim_start);
    Ok(lines.filter(|line| !line.is_empty() && !line.starts_with('#')).map(str::to_owned).collect())
}

fn validate_name<'a>(name: &'a str, line: &str, path: &str, kind: &str) -> Result<&'a str> {
    if name.is_empty() {
        return refuse(format!("invalid {kind} ({path}): no variable name on line '{line}'"));
    }
    if name.contains(char::is_whitespace) {
        return refuse(format!("invalid {kind} ({path}): variable '{name}' contains whitespaces"));
    }
    Ok(name)
}

/// Returns the error for a file that cannot be opened, as Go writes it.
pub fn open_error(path: &str, error: &std::io::Error) -> InvalidFlag {
    let reason = match error.kind() {
        std::io::ErrorKind::NotFound => "no such file or directory".to_owned(),
        std::io::ErrorKind::PermissionDenied => "permission denied".to_owned(),
        _ => error.to_string(),
    };
    InvalidFlag::new(format!("open {path}: {reason}"))
}
