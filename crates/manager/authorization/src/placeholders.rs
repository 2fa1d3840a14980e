//! The placeholders that the role `deploy` may use in names.

use crate::{Denied, refuse};

/// Those whose values a user cannot choose. Any other template could expand to a name that was not checked.
const PLACEHOLDERS: [&str; 7] =
    [".Service.ID", ".Service.Name", ".Node.ID", ".Node.Hostname", ".Task.ID", ".Task.Name", ".Task.Slot"];

/// Refuses a name with other placeholders.
pub(crate) fn check(kind: &str, name: &str) -> Result<(), Denied> {
    let is_known = |rest: &str| {
        rest.split_once("}}").is_some_and(|(action, _)| PLACEHOLDERS.contains(&action.trim_matches(' ')))
    };
    if name.split("{{").skip(1).all(is_known) {
        return Ok(());
    }
    refuse(format!("uses the {kind} {name}, which has other placeholders than {}", PLACEHOLDERS.join(", ")))
}

/// Returns the start of a name that is the same for all tasks of a service.
pub(crate) fn fixed_prefix(name: &str, service: &str) -> String {
    let mut parts = name.split("{{");
    let mut prefix = parts.next().unwrap_or_default().to_owned();
    for (action, text) in parts.map_while(|rest| rest.split_once("}}")) {
        match action.trim_matches(' ') {
            ".Service.Name" => prefix.extend([service, text]),
            ".Task.Name" => return prefix + service + ".",
            _ => break,
        }
    }
    prefix
}
