//! Conversion of YAML to JSON: [`parse`] reads a document in a [`Dialect`]. `saphyr-parser` does the parsing.
//!
//! It ignores tags, and keeps no locations of values. Compose files need both, and are read by `compose::syntax`.

use std::collections::BTreeMap;

use saphyr_parser::{Event, Parser, ScalarStyle, ScanError};
use serde_json::{Map, Value};

/// Values are cloned and dropped recursively.
const DEPTH_MAX: usize = 32;
/// The limit for what aliases add, as JSON. Nested ones grow exponentially.
const ALIAS_BYTES_MAX: usize = 1 << 20;

/// The rules by which a document is read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Dialect {
    /// For files of other programs. Scalars are strings or null, so that a name may be `0` without quotes. Aliases are
    /// resolved, and the last of equal keys applies.
    Untyped,
    /// For Drover's own files. Plain scalars may be numbers and booleans. Nulls, aliases and equal keys are refused.
    Strict,
}

/// The reason why a text cannot be converted.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Syntax(#[from] ScanError),
    #[error("line {line}: {reason}")]
    Value { line: usize, reason: InvalidValue },
    #[error("the file is empty")]
    Empty,
}

/// The reason why well-formed YAML is refused.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidValue {
    #[error("values are nested too deeply")]
    TooDeep,
    #[error("an alias refers to itself")]
    RecursiveAlias,
    #[error("aliases expand to more than 1 MiB: use fewer, or write JSON")]
    AliasesTooLarge,
    #[error("aliases are not supported: use $ref")]
    Alias,
    #[error("a key is not a string")]
    KeyType,
    #[error("the key {0} needs quotes")]
    UnquotedKey(String),
    #[error("the key {0} occurs twice")]
    DuplicateKey(String),
    #[error("a value is missing: put 'null' and texts with commas in quotes")]
    Null,
}

/// Parses the first document of a text.
pub fn parse(text: &str, dialect: Dialect) -> Result<Value, Error> {
    let mut parser = Parser::new_from_str(text);
    let mut builder = Builder { dialect, open: Vec::new(), anchors: BTreeMap::new(), alias_bytes: 0 };
    while let Some(next) = parser.next_event() {
        let (event, span) = next?;
        let at_line = |reason| Error::Value { line: span.start.line(), reason };
        if let Some(document) = builder.add(event).map_err(at_line)? {
            return Ok(document);
        }
    }
    Err(Error::Empty)
}

struct Builder {
    dialect: Dialect,
    /// The collections that have not ended, with their anchors, which are 0 if there is none.
    open: Vec<(Collection, usize)>,
    anchors: BTreeMap<usize, Value>,
    alias_bytes: usize,
}

impl Builder {
    /// Handles an event, and returns the document once it is complete.
    fn add(&mut self, event: Event<'_>) -> Result<Option<Value>, InvalidValue> {
        let (value, anchor) = match event {
            Event::Nothing
            | Event::StreamStart
            | Event::StreamEnd
            | Event::DocumentStart(_)
            | Event::DocumentEnd => return Ok(None),
            Event::SequenceStart(..) | Event::MappingStart(..) if self.open.len() == DEPTH_MAX => {
                return Err(InvalidValue::TooDeep);
            }
            Event::SequenceStart(anchor, _) => {
                self.open.push((Collection::Sequence(Vec::new()), anchor));
                return Ok(None);
            }
            Event::MappingStart(anchor, _) => {
                self.open.push((Collection::Mapping { fields: Map::new(), key: None }, anchor));
                return Ok(None);
            }
            Event::SequenceEnd | Event::MappingEnd => self
                .open
                .pop()
                .map(|(collection, anchor)| (collection.into_value(), anchor))
                .unwrap_or_default(),
            Event::Scalar(text, ScalarStyle::Plain, anchor, _) => {
                (plain_scalar(&text, self.dialect)?, anchor)
            }
            Event::Scalar(text, _, anchor, _) => (text.into(), anchor),
            Event::Alias(anchor) => (self.resolve(anchor)?, 0),
        };
        if anchor != 0 {
            self.anchors.insert(anchor, value.clone());
        }
        match self.open.last_mut() {
            Some((collection, _)) => collection.push(value, self.dialect).map(|()| None),
            None => Ok(Some(value)),
        }
    }

    fn resolve(&mut self, anchor: usize) -> Result<Value, InvalidValue> {
        if self.dialect == Dialect::Strict {
            return Err(InvalidValue::Alias);
        }
        let value = self.anchors.get(&anchor).ok_or(InvalidValue::RecursiveAlias)?;
        self.alias_bytes += value.to_string().len();
        if self.alias_bytes > ALIAS_BYTES_MAX {
            return Err(InvalidValue::AliasesTooLarge);
        }
        Ok(value.clone())
    }
}

enum Collection {
    Sequence(Vec<Value>),
    Mapping {
        fields: Map<String, Value>,
        /// The key whose value comes next.
        key: Option<String>,
    },
}

impl Collection {
    fn push(&mut self, value: Value, dialect: Dialect) -> Result<(), InvalidValue> {
        match self {
            Collection::Sequence(items) => items.push(value),
            Collection::Mapping { fields, key } => match (key.take(), value) {
                (Some(name), value) => drop(fields.insert(name, value)),
                (None, Value::String(name)) if dialect == Dialect::Strict && fields.contains_key(&name) => {
                    return Err(InvalidValue::DuplicateKey(name));
                }
                (None, Value::String(name)) => *key = Some(name),
                (None, scalar @ (Value::Number(_) | Value::Bool(_))) => {
                    return Err(InvalidValue::UnquotedKey(scalar.to_string()));
                }
                (None, _) => return Err(InvalidValue::KeyType),
            },
        }
        Ok(())
    }

    fn into_value(self) -> Value {
        match self {
            Collection::Sequence(items) => items.into(),
            Collection::Mapping { fields, key: _ } => fields.into(),
        }
    }
}

fn plain_scalar(text: &str, dialect: Dialect) -> Result<Value, InvalidValue> {
    match (dialect, text) {
        (Dialect::Untyped, "" | "~" | "null") => Ok(Value::Null),
        (Dialect::Untyped, _) => Ok(text.into()),
        // In `{description: a, b}`, `b` is a key without a value.
        (Dialect::Strict, "" | "~" | "null") => Err(InvalidValue::Null),
        (Dialect::Strict, "true") => Ok(true.into()),
        (Dialect::Strict, "false") => Ok(false.into()),
        (Dialect::Strict, _) => Ok(text.parse().map_or_else(|_not_a_number| text.into(), Value::Number)),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;
    use serde_json::json;

    use super::*;

    #[test]
    fn scalars_are_strings_and_aliases_are_resolved() {
        let value = parse("---\nname: 0\nempty:\na: &list [ro, 'null']\nb: *list\n", Dialect::Untyped);

        assert_eq!(value, Ok(json!({"name": "0", "empty": null, "a": ["ro", "null"], "b": ["ro", "null"]})));
    }

    #[test]
    fn nested_aliases_are_limited() {
        let levels = (1..20).map(|level| format!("a{level}: &a{level} [*a{0}, *a{0}]\n", level - 1));
        let text = format!("a0: &a0 text\n{}", levels.collect::<String>());

        assert!(
            parse(&text, Dialect::Untyped)
                .is_err_and(|error| error.to_string().contains("aliases expand to more than 1 MiB"))
        );
    }

    #[test]
    fn only_plain_scalars_are_numbers_and_booleans() {
        let value =
            parse("a: [1, -0.5, true, '1', 'true', 3.1.0]\nb:\n  - {'200': x y}\n  - []\n", Dialect::Strict);

        assert_eq!(
            value,
            Ok(json!({ "a": [1, -0.5, true, "1", "true", "3.1.0"], "b": [{ "200": "x y" }, []] }))
        );
    }

    #[test]
    fn errors_are_reported_with_their_line() {
        for (text, expected) in [
            ("a: 1\na: 2", "line 2: the key a occurs twice"),
            ("a: 1\n200: b", "line 2: the key 200 needs quotes"),
            ("a: 1\nb: {description: c, d}", "line 2: a value is missing"),
            ("a: 1\nb: [string, null]", "line 2: a value is missing"),
            ("a: &x 1\nb: *x", "line 2: aliases"),
            ("", "the file is empty"),
        ] {
            let error = parse(text, Dialect::Strict).unwrap_err().to_string();

            assert!(error.starts_with(expected), "{text:?}: {error}");
        }
        assert!(parse("a: 1\nb: [c}", Dialect::Strict).unwrap_err().to_string().contains("line 2"));
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn json_is_read_as_itself(fields in prop::collection::btree_map("[ -~]{0,8}", prop::collection::vec("[ -~]{0,8}", 0..3), 0..4)) {
            let value = json!(fields);

            prop_assert_eq!(parse(&value.to_string(), Dialect::Untyped), Ok(value));
        }
    }
}
