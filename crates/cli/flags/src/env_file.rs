//! The files of `--env-file` and `--label-file`, which are read like those of `env_file` and `label_file` in Compose.

use crate::syntax::budget::Budget;
use crate::syntax::env_file::{self, Assignments, Format};
use crate::syntax::location::Diagnostics;
use crate::{InvalidFlag, Result, refuse};

/// A lookup of environment variables of the client.
pub type Environment<'a> = &'a dyn Fn(&str) -> Option<String>;

/// Returns the variables of files as `KEY=VALUE`. One without a value gets that of the client, or is left out.
pub fn variables(paths: &[String], environment: Environment<'_>) -> Result<Vec<String>> {
    let mut variables = Vec::new();
    for (name, value) in read(paths, environment)? {
        if let Some(value) = value.or_else(|| environment(&name)) {
            variables.push(format!("{name}={value}"));
        }
    }
    Ok(variables)
}

/// Returns the labels of files. One without a value is left out, as in Docker.
pub fn labels(paths: &[String], environment: Environment<'_>) -> Result<engine_json::Labels> {
    Ok(read(paths, environment)?.into_iter().filter_map(|(name, value)| Some((name, value?))).collect())
}

fn read(paths: &[String], environment: Environment<'_>) -> Result<Assignments> {
    let mut assignments = Assignments::new();
    let (budget, mut diagnostics) = (Budget::default(), Diagnostics::default());
    for path in paths {
        let text = text_file::read_text(path).map_err(|error| open_error(path, &error))?;
        let file = path.as_str().into();
        env_file::extend(
            &mut assignments,
            &file,
            &text,
            Format::Compose,
            environment,
            &budget,
            &mut diagnostics,
        )
        .map_err(|problem| InvalidFlag::new(problem.to_string()))?;
    }
    // Each warning is about a value that loses a part, such as a password with `$`, which `docker` would pass on whole.
    match diagnostics.warnings.first() {
        Some(warning) => refuse(format!("{warning}. A value in single quotes is literal")),
        None => Ok(assignments),
    }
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

#[cfg(test)]
mod tests {
    use super::*;

    fn check(files: &[&[u8]]) -> Result<String> {
        let dir = tempfile::tempdir().unwrap();
        let mut paths = Vec::new();
        for (index, content) in files.iter().enumerate() {
            let path = dir.path().join(format!("{index}.env"));
            std::fs::write(&path, content).unwrap();
            paths.push(path.display().to_string());
        }
        Ok(variables(&paths, &|name| (name == "HOST").then(|| "h".to_owned()))?.join("|"))
    }

    #[test]
    fn files_of_flags_are_read_as_by_compose() {
        let text = "\u{feff}export A=\"a b\"\r\nB = 'pa$word' # note\r\nHOST\r\nUNSET\r\n";
        let utf16: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();

        assert_eq!(check(&[text.as_bytes()]).unwrap(), "A=a b|B=pa$word|HOST=h");
        assert_eq!(check(&[utf16.as_slice()]).unwrap(), "A=a b|B=pa$word|HOST=h");
        assert_eq!(check(&["A=1\nB=2", "A\nB=$A$B$HOST"].map(str::as_bytes)).unwrap(), "A=1|B=12h");
    }

    #[test]
    fn value_that_would_lose_a_part_is_refused_with_its_line() {
        for (text, expected) in [
            ("A=1\nB=pa$word", "0.env:2:1: the variable word is not set"),
            ("A='it''s'", "0.env:1:1: the text after the closing quote of A"),
            ("A=\"x", "0.env:1:1: the value of A has an unterminated quote"),
            ("A\0=\x001\0", "line 1: the file has a null character"),
        ] {
            let error = check(&[text.as_bytes()]).unwrap_err().to_string();

            assert!(error.contains(expected), "{error}");
        }
    }
}
