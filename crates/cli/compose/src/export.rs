//! The compose file of a running stack.
//!
//! * [`export`] converts the [`Objects`] of a stack to a file. It then loads that file as a deployment does, and names
//!   each field that differs, so that a field without a compose key cannot get lost silently.
//!
//! It does no I/O.

mod definitions;
mod field;
mod label_keys;
mod masking;
mod mount;
mod service;
mod short_syntax;
mod verification;

use std::collections::BTreeMap;

use crate::syntax::location::Location;
use crate::syntax::yaml::{self, DollarEscaping};
use engine_json::{NetworkInspect, Secret, Service};
use serde_json::{Value, json};

use definitions::Definitions;

/// The name of the exported file in messages.
const FILE_NAME: &str = "compose.yaml";

/// The objects with the label of a stack.
#[derive(Debug, Clone, Copy)]
pub struct Objects<'a> {
    pub stack: &'a str,
    /// The services, which refer to networks by name.
    pub services: &'a [Service],
    pub networks: &'a [NetworkInspect],
    pub secrets: &'a [Secret],
    pub configs: &'a [Secret],
    /// What follows a failed release, unless that is the default of the cluster.
    pub failure_action: Option<&'a str>,
}

/// The way in which a file has the settings that Docker lacks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Dialect {
    /// As labels, which `docker stack deploy` accepts.
    Docker,
    /// As the keys that people write, without defaults.
    Drover,
}

/// An exported stack.
#[derive(Debug)]
pub struct Export {
    /// The compose file, which starts with the warnings as comments.
    pub file: String,
    /// What a deployment of the file would or could change.
    pub warnings: Vec<String>,
}

/// The reason why a stack cannot be exported.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    #[error("stack {0} has no services")]
    NoServices(String),
    #[error("values of stack {0} are masked: export it as a user who may deploy it")]
    Masked(String),
}

/// Returns the compose file of a stack.
pub fn export(objects: Objects<'_>, dialect: Dialect) -> Result<Export, Error> {
    let stack = objects.stack;
    if objects.services.is_empty() {
        return Err(Error::NoServices(stack.to_owned()));
    }
    if masking::is_masked(objects) {
        return Err(Error::Masked(stack.to_owned()));
    }
    let mut definitions = Definitions::new(objects, dialect);
    let mut services = json!({});
    let by_name: BTreeMap<_, _> =
        objects.services.iter().map(|it| (it.spec.name.as_str(), &it.spec)).collect();
    for (name, spec) in &by_name {
        if let Some(key) = definitions.unscoped(name) {
            services[key] = service::service(key, spec, &mut definitions);
        }
    }
    let mut body = String::new();
    if let Some(action) = objects.failure_action {
        body = section("x-drover-release", &json!({ "failure_action": action })) + "\n";
    }
    body += &section("services", &services);
    for kind in ["networks", "volumes", "secrets", "configs"] {
        if let Some(definitions) = definitions.of_kind(kind) {
            body += &format!("\n{}", section(kind, definitions));
        }
    }
    let warnings = verification::warnings(stack, &body, &by_name, &definitions);
    let warnings: Vec<String> = warnings.iter().map(|text| format::escape::line(text).into_owned()).collect();
    let comments: String = warnings.iter().map(|warning| format!("# warning: {warning}\n")).collect();
    Ok(Export { file: comments + &body, warnings })
}

/// Returns a top-level key as YAML. Each is written by itself, since the writer sorts keys.
fn section(key: &str, value: &Value) -> String {
    let node = field::to_node(&json!({ key: value }), &Location::start_of(&FILE_NAME.into()));
    yaml::write(&node, DollarEscaping::Escaped)
}
