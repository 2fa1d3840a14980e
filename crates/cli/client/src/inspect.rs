//! The common part of all `inspect` commands.

use bytes::Bytes;
use format::json;
use serde_json::Value;

use crate::{CommandError, Context, combine_failures};

/// Prints objects as JSON, or each one with `template`, and returns the errors of those that could not be fetched.
pub fn show<E>(context: &mut Context, results: Vec<Result<Bytes, E>>, template: Option<&str>) -> Result<(), E>
where
    E: CommandError + From<std::io::Error> + From<serde_json::Error> + From<format::Error>,
{
    let (mut objects, mut failures) = (Vec::new(), Vec::new());
    for result in results {
        match result {
            Ok(object) => objects.push(String::from_utf8_lossy(&object).trim().to_owned()),
            Err(error) => failures.push(format::error_chain(error.as_ref())),
        }
    }
    match template.filter(|template| !template.is_empty()) {
        None => context.console.write_line(&json::indent(&format!("[{}]", objects.join(","))))?,
        Some("json") => context.console.write_line(&format!("[{}]", objects.join(",")))?,
        Some(template) => {
            for object in &objects {
                let mut value: Value = serde_json::from_str(object)?;
                // The docker CLI applies templates to its Go types, in which `Id` is called `ID`.
                if template.contains(".ID")
                    && let Some(id) = value.get("Id").cloned()
                {
                    value["ID"] = id;
                }
                context.console.write_line(&format::object(&value, template)?)?;
            }
        }
    }
    combine_failures(&failures)
}
