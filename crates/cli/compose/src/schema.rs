//! The keys of the Compose Specification, and how each is supported: no key is ignored silently.

mod backup;
mod build;
mod deploy;
mod object;
pub(crate) mod route;
mod service;

use std::collections::BTreeMap;

use crate::location::{Diagnostics, Location, Problem};
use crate::short_syntax;
use crate::yaml::Node;

/// The support for a key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KeySupport {
    /// Supported, with a description of the effect.
    Supported(&'static str),
    /// Ignored with a warning, for this reason.
    Ignored(&'static str),
    /// Ignored silently, for this reason: no service works differently without it.
    Inapplicable(&'static str),
    /// Rejected for this reason, because a service would not work without it.
    Unsupported(&'static str),
}

/// A key of the Compose Specification.
pub struct Key {
    pub name: &'static str,
    pub support: KeySupport,
    /// An example of a value, in YAML; empty if nested keys have examples.
    pub sample: &'static str,
    pub(crate) syntax: ValueSyntax,
    /// Set for a key that only Drover has. It can also be written after [`EXTENSION_PREFIX`], which Compose ignores.
    pub is_extension: bool,
}

/// The prefix with which Compose accepts the keys of Drover.
pub(crate) const EXTENSION_PREFIX: &str = "x-drover-";

/// The syntax of a value, and how values of several files are merged.
#[derive(Clone, Copy)]
pub(crate) enum ValueSyntax {
    /// A string. A later file replaces it, like the other scalars.
    Scalar,
    Number,
    Boolean,
    /// Permission bits.
    FileMode,
    /// A path, which is relative to the directory of its file.
    Path,
    /// A path if it looks like one, else a name.
    PathOrName,
    /// A path or a list of paths. A later file appends to them.
    Paths,
    /// A list of arguments, or a string that is split into arguments. A later file replaces them.
    Command,
    /// A list of arguments, or a string for the shell. A later file replaces them.
    Test,
    /// A scalar or a list of scalars. A later file appends to them.
    Scalars,
    /// `KEY=VALUE` or `KEY: VALUE`, merged key by key.
    KeyValues,
    /// `HOST:ADDRESS` or `HOST: ADDRESS`, merged host by host.
    Hosts,
    /// A mapping with known keys, merged key by key.
    Mapping(&'static Table),
    /// Mappings by names that the user chooses, merged name by name, or a list of names.
    NamedMappings(&'static Table),
    /// A list of mappings. A later file replaces items with the same identity, and appends others.
    MappingList(&'static Table),
    /// Any value; it is not validated.
    Any,
}

/// A mapping with known keys.
pub(crate) struct Table {
    pub keys: &'static [Key],
    /// The parser of the short syntax, which stands for one mapping or, in a list, for several.
    pub parse_short: Option<ShortSyntax>,
    /// The keys that identify an item of a list.
    pub identity: &'static [&'static str],
}

/// A parser of the short syntax of a mapping.
pub(crate) type ShortSyntax = fn(&str, &Location, &mut Diagnostics) -> Result<Vec<Node>, Problem>;

/// The top-level keys of a compose file.
pub(crate) static FILE: Table = Table { keys: FILE_KEYS, parse_short: None, identity: &[] };
const FILE_KEYS: &[Key] = &[
    supported("version", ValueSyntax::Scalar, "\"3.8\"", "has no effect: all versions are treated alike"),
    supported(
        "name",
        ValueSyntax::Scalar,
        "shop",
        "the name of the stack, unless the command or `COMPOSE_PROJECT_NAME` has one",
    ),
    supported(
        "include",
        ValueSyntax::MappingList(&object::INCLUDE),
        "[other.yaml]",
        "additional files, each with its own base directory and variables; this file overrides them",
    ),
    supported(
        "services",
        ValueSyntax::NamedMappings(&service::SERVICE),
        "",
        "the services, named `STACK_NAME`",
    ),
    supported(
        "jobs",
        ValueSyntax::Any,
        "{migrate: {image: app, triggers: {manual: true}}}",
        "[scheduled jobs](../deploy/scheduled-jobs.md), with the keys of a service; they need `triggers`",
    ),
    supported(
        "networks",
        ValueSyntax::NamedMappings(&object::NETWORK),
        "",
        "overlays, named `STACK_NAME`, if a service uses them",
    ),
    supported(
        "volumes",
        ValueSyntax::NamedMappings(&object::VOLUME),
        "",
        "volumes, named `STACK_NAME`, created on the nodes that need them",
    ),
    supported(
        "secrets",
        ValueSyntax::NamedMappings(&object::SECRET),
        "",
        "secrets, named `STACK_NAME`; changed content creates another version",
    ),
    supported(
        "configs",
        ValueSyntax::NamedMappings(&object::CONFIG),
        "",
        "configs, named `STACK_NAME`; changed content creates another version",
    ),
    supported(
        "x-drover-release",
        ValueSyntax::Mapping(&RELEASE),
        "",
        "settings of the release as a whole; Docker ignores them",
    ),
    unsupported("models", "language models are not supported"),
];

static RELEASE: Table = table(RELEASE_KEYS);
const RELEASE_KEYS: &[Key] = &[supported(
    "failure_action",
    ValueSyntax::Scalar,
    "rollback",
    "`pause`, or `rollback` of the whole release",
)];

const fn supported(
    name: &'static str,
    syntax: ValueSyntax,
    sample: &'static str,
    description: &'static str,
) -> Key {
    Key { name, support: KeySupport::Supported(description), sample, syntax, is_extension: false }
}

const fn extension(
    name: &'static str,
    syntax: ValueSyntax,
    sample: &'static str,
    description: &'static str,
) -> Key {
    Key { is_extension: true, ..supported(name, syntax, sample, description) }
}

const fn ignored(name: &'static str, reason: &'static str) -> Key {
    Key {
        name,
        support: KeySupport::Ignored(reason),
        sample: "",
        syntax: ValueSyntax::Any,
        is_extension: false,
    }
}

const fn inapplicable(name: &'static str, reason: &'static str) -> Key {
    Key { support: KeySupport::Inapplicable(reason), ..ignored(name, reason) }
}

const fn unsupported(name: &'static str, reason: &'static str) -> Key {
    Key {
        name,
        support: KeySupport::Unsupported(reason),
        sample: "",
        syntax: ValueSyntax::Any,
        is_extension: false,
    }
}

/// Returns a table without a short syntax.
const fn table(keys: &'static [Key]) -> Table {
    Table { keys, parse_short: None, identity: &[] }
}

impl Key {
    /// Returns the name with which Compose accepts the key too.
    pub(crate) fn recommended_name(&self) -> String {
        format!("{}{}", if self.is_extension { EXTENSION_PREFIX } else { "" }, self.name)
    }
}

impl Table {
    /// Returns the key with this name. After the prefix of an extension, `-` may stand for `_`.
    pub(crate) fn find(&self, name: &str) -> Option<&'static Key> {
        let extension = name.strip_prefix(EXTENSION_PREFIX).map(|name| name.replace('-', "_"));
        self.keys
            .iter()
            .find(|key| key.name == name || key.is_extension && extension.as_deref() == Some(key.name))
    }

    /// Returns the keys of this table and of all nested ones, each with the path of its mapping.
    pub(crate) fn nested_keys(&self) -> Vec<(Vec<&'static str>, &'static Key)> {
        let mut keys = Vec::new();
        for key in self.keys {
            keys.push((Vec::new(), key));
            let has_names = matches!(key.syntax, ValueSyntax::NamedMappings(_));
            for (path, inner) in key.syntax.table().map(Table::nested_keys).unwrap_or_default() {
                let path = [key.name].into_iter().chain(has_names.then_some("NAME")).chain(path);
                keys.push((path.collect(), inner));
            }
        }
        keys
    }
}

impl ValueSyntax {
    /// Returns the table of nested keys, if there is one.
    pub(crate) fn table(&self) -> Option<&'static Table> {
        match self {
            Self::Mapping(table) | Self::NamedMappings(table) | Self::MappingList(table) => Some(table),
            Self::Scalar
            | Self::Number
            | Self::Boolean
            | Self::FileMode
            | Self::Path
            | Self::PathOrName
            | Self::Paths
            | Self::Command
            | Self::Test
            | Self::Scalars
            | Self::KeyValues
            | Self::Hosts
            | Self::Any => None,
        }
    }
}

/// Returns the description of all keys, in Markdown.
pub fn documentation() -> String {
    let mut sections = BTreeMap::new();
    let mut out = String::new();
    write_section(&mut out, &mut sections, "The file", &FILE);
    out
}

/// Appends the keys of a table, and then those of nested tables.
fn write_section(
    out: &mut String,
    sections: &mut BTreeMap<*const Table, String>,
    path: &str,
    table: &'static Table,
) {
    sections.insert(table, path.to_owned());
    out.push_str(&format!("\n### {path}\n\n| Key | Example | Support | Description |\n|---|---|---|---|\n"));
    let mut nested = Vec::new();
    for key in table.keys {
        let (status, description) = match key.support {
            KeySupport::Supported(description) => ("supported", description),
            KeySupport::Ignored(reason) => ("ignored, with a warning", reason),
            KeySupport::Inapplicable(reason) => ("ignored", reason),
            KeySupport::Unsupported(reason) => ("rejected", reason),
        };
        let sample = if key.sample.is_empty() { String::new() } else { format!("`{}`", key.sample) };
        let name = key.recommended_name();
        out.push_str(&format!("| `{name}` | {sample} | {status} | {description} |\n"));
        let Some(inner) = key.syntax.table() else { continue };
        let prefix = if path == "The file" { String::new() } else { format!("{path}.").replace('`', "") };
        let suffix = match key.syntax {
            ValueSyntax::NamedMappings(_) => ".NAME",
            ValueSyntax::MappingList(_) => "[]",
            _ => "",
        };
        nested.push((format!("`{prefix}{name}{suffix}`"), inner));
    }
    for (path, inner) in nested {
        match sections.get(&std::ptr::from_ref(inner)) {
            Some(first_path) => out.push_str(&format!("\n### {path}\n\nAs {first_path}.\n")),
            None => write_section(out, sections, &path, inner),
        }
    }
}

#[cfg(test)]
mod tests;
