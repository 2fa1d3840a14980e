//! The fields of Swarm's messages up to Docker 29: their numbers in the store, and their names in the Engine API.
//!
//! Messages within a [`Kind::Spec`] are complete. The others have the fields that an import needs.

mod container;
mod object;
mod service;

pub use object::{TABLES, Table};

pub type Schema = &'static [Field];

pub struct Field {
    pub number: u8,
    /// The dotted path in the JSON of the message. An empty one inlines a nested message.
    pub name: &'static str,
    pub kind: Kind,
    pub presence: Presence,
}

#[derive(Clone, Copy)]
pub enum Kind {
    /// A field that Docker does not set, or that has no meaning outside of the swarm.
    Ignored,
    Bool,
    Unsigned,
    Signed,
    Float,
    Text,
    Base64,
    /// A string that contains JSON.
    Json,
    TextMap,
    Duration,
    Time,
    Enum(&'static [(u16, &'static str)]),
    /// A message that stands for its first field, such as `BoolValue`.
    Wrapper(&'static Kind),
    Message(Schema),
    /// A message in which unknown fields are reported.
    Spec(Schema),
    /// A field whose presence determines `Runtime`.
    Runtime(&'static str, &'static Field),
    /// Credentials, which are kept out of the JSON.
    RegistryAuth,
}

/// When the JSON has a field.
#[derive(Clone, Copy, PartialEq)]
pub enum Presence {
    Optional,
    NonZero,
    /// Also with its zero value, which the store omits.
    Always,
    Repeated,
}

const fn optional(number: u8, name: &'static str, kind: Kind) -> Field {
    Field { number, name, kind, presence: Presence::Optional }
}

const fn non_zero(number: u8, name: &'static str, kind: Kind) -> Field {
    Field { number, name, kind, presence: Presence::NonZero }
}

const fn always(number: u8, name: &'static str, kind: Kind) -> Field {
    Field { number, name, kind, presence: Presence::Always }
}

const fn repeated(number: u8, name: &'static str, kind: Kind) -> Field {
    Field { number, name, kind, presence: Presence::Repeated }
}

const fn inline(number: u8, schema: Schema) -> Field {
    optional(number, "", Kind::Message(schema))
}

const fn ignored(number: u8) -> Field {
    optional(number, "", Kind::Ignored)
}

const fn runtime(name: &'static str, field: &'static Field) -> Field {
    optional(field.number, "", Kind::Runtime(name, field))
}

const ANNOTATIONS: Schema = &[optional(1, "Name", Kind::Text), optional(2, "Labels", Kind::TextMap)];
const DRIVER: Schema = &[optional(1, "Name", Kind::Text), optional(2, "Options", Kind::TextMap)];
