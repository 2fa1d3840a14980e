//! Recorded requests and errors of the docker CLI, to which tests compare what the flags result in.
//!
//! Each line has flags and, after a tab, the difference to the body without flags, as a JSON merge patch, or docker's
//! error message. A word that starts with `@` names a file.

use std::collections::BTreeSet;
use std::path::Path;

use serde_json::Value;

/// Lists whose order has no meaning, because docker reads them from maps.
const UNORDERED: [&str; 5] = ["Env", "GenericResources", "Mounts", "Networks", "Ports"];

/// Returns the flags and the second column of each line.
pub fn rows(table: &str) -> impl Iterator<Item = (&str, &str)> {
    table.lines().map(|line| line.split_once('\t').expect("each line has a tab"))
}

/// Splits a line like a shell, as far as the tables need it. Files are in `dir`.
pub fn words(line: &str, dir: &Path) -> Vec<String> {
    let mut words = vec![String::new()];
    let mut quote = None;
    let mut previous = ' ';
    for c in line.chars() {
        let word = words.last_mut().expect("there is always a word being read");
        match (quote, c) {
            (Some(open_quote), c) if c == open_quote => quote = None,
            (Some(_), c) => word.push(c),
            (None, '\'' | '"') => quote = Some(c),
            (None, ' ') => words.push(String::new()),
            (None, '@') if matches!(previous, ' ' | '=') => word.push_str(&format!("{}/", dir.display())),
            (None, c) => word.push(c),
        }
        previous = c;
    }
    words
}

/// Applies a JSON merge patch to a body.
pub fn apply_merge_patch(mut value: Value, change: &str) -> Value {
    patch(&mut value, &serde_json::from_str(change).expect("a patch is JSON"));
    value
}

fn patch(value: &mut Value, change: &Value) {
    let (Value::Object(fields), Value::Object(changes)) = (&mut *value, change) else {
        *value = change.clone();
        return;
    };
    for (key, change) in changes {
        match change {
            Value::Null => drop(fields.remove(key)),
            change => patch(fields.entry(key).or_insert(Value::Null), change),
        }
    }
}

/// Returns a description of the difference between a body and docker's, or `None` if they are equivalent.
pub fn difference(line: &str, docker: &Value, actual: Result<Value, impl ToString>) -> Option<String> {
    let actual = actual.map_err(|error| error.to_string());
    match actual.map(|own| normalized(&own)) {
        Ok(actual) if actual == normalized(docker) => None,
        Ok(actual) => Some(format!("{line}\n  want {}\n  have {actual}", normalized(docker))),
        Err(error) => Some(format!("{line}\n  {error}")),
    }
}

/// Normalizes a body: removes empty values, and sorts lists whose order has no meaning.
fn normalized(value: &Value) -> Value {
    match value {
        Value::Object(fields) => {
            let formatted = fields.iter().map(|(key, value)| match (key.as_str(), value) {
                (name, Value::Array(list)) if UNORDERED.contains(&name) && !list.is_empty() => {
                    let sorted: BTreeSet<String> =
                        list.iter().map(|item| normalized(item).to_string()).collect();
                    (key.clone(), sorted.into_iter().map(Value::from).collect())
                }
                // Here, an empty list differs from a missing one.
                ("MaskedPaths" | "ReadonlyPaths", Value::Array(_)) => (key.clone(), Value::from("given")),
                ("Options", Value::Object(options)) if options.is_empty() => (key.clone(), Value::Null),
                (_, value) => (key.clone(), normalized(value)),
            });
            Value::Object(formatted.filter(|(_, value)| !matches!(value, Value::Null)).collect())
        }
        Value::Array(list) if list.is_empty() => Value::Null,
        Value::Array(list) => list.iter().map(normalized).collect(),
        other => other.clone(),
    }
}
