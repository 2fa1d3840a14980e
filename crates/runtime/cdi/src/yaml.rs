//! Reads a YAML document as a JSON value, in which all scalars are strings: a device may be named `0` without quotes.

use std::collections::BTreeMap;

use saphyr_parser::{Event, Parser, ScalarStyle};
use serde_json::{Map, Value};

/// Specifications have six levels.
const DEPTH_MAX: usize = 32;
/// The limit for what aliases add, as JSON. Nested ones grow exponentially.
const ALIAS_BYTES_MAX: usize = 1 << 20;

/// Parses the first document.
pub(crate) fn parse(text: &str) -> Result<Value, String> {
    let mut parser = Parser::new_from_str(text);
    // The items of the open collections, with their anchors. In mappings, keys and values alternate.
    let mut open: Vec<(Vec<Value>, usize)> = Vec::new();
    let mut anchors: BTreeMap<usize, Value> = BTreeMap::new();
    let mut alias_bytes = 0;
    while let Some(next) = parser.next_event() {
        let (event, span) = next.map_err(|error| error.to_string())?;
        let at_line = |reason: &str| format!("line {}: {reason}", span.start.line());
        let (value, anchor) = match event {
            Event::Nothing
            | Event::StreamStart
            | Event::StreamEnd
            | Event::DocumentStart(_)
            | Event::DocumentEnd => continue,
            Event::SequenceStart(..) | Event::MappingStart(..) if open.len() == DEPTH_MAX => {
                return Err(at_line("values are nested too deeply"));
            }
            Event::SequenceStart(anchor, _) | Event::MappingStart(anchor, _) => {
                open.push((Vec::new(), anchor));
                continue;
            }
            Event::Scalar(text, ScalarStyle::Plain, anchor, _) if matches!(&*text, "" | "~" | "null") => {
                (Value::Null, anchor)
            }
            Event::Scalar(text, _, anchor, _) => (Value::String(text.into_owned()), anchor),
            Event::Alias(anchor) => {
                let value = anchors.get(&anchor).ok_or_else(|| at_line("an alias refers to itself"))?;
                alias_bytes += value.to_string().len();
                if alias_bytes > ALIAS_BYTES_MAX {
                    return Err(at_line("aliases expand to more than 1 MiB: use fewer, or write JSON"));
                }
                (value.clone(), 0)
            }
            Event::SequenceEnd => {
                open.pop().map(|(items, anchor)| (Value::Array(items), anchor)).unwrap_or_default()
            }
            Event::MappingEnd => {
                let (items, anchor) = open.pop().unwrap_or_default();
                (mapping(items).ok_or_else(|| at_line("a key is not a string"))?, anchor)
            }
        };
        if anchor != 0 {
            anchors.insert(anchor, value.clone());
        }
        match open.last_mut() {
            Some((items, _)) => items.push(value),
            None => return Ok(value),
        }
    }
    Err("the file is empty".into())
}

fn mapping(items: Vec<Value>) -> Option<Value> {
    let (mut fields, mut items) = (Map::new(), items.into_iter());
    while let Some((key, value)) = items.next().zip(items.next()) {
        fields.insert(key.as_str()?.to_owned(), value);
    }
    Some(Value::Object(fields))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;
    use serde_json::json;

    use super::*;

    #[test]
    fn scalars_are_strings_and_aliases_are_resolved() {
        let value = parse("---\nname: 0\nempty:\na: &list [ro, 'null']\nb: *list\n");

        assert_eq!(value, Ok(json!({"name": "0", "empty": null, "a": ["ro", "null"], "b": ["ro", "null"]})));
    }

    #[test]
    fn nested_aliases_are_limited() {
        let levels = (1..20).map(|level| format!("a{level}: &a{level} [*a{0}, *a{0}]\n", level - 1));
        let text = format!("a0: &a0 text\n{}", levels.collect::<String>());

        assert!(parse(&text).is_err_and(|error| error.contains("aliases expand to more than 1 MiB")));
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn json_is_read_as_itself(fields in prop::collection::btree_map("[ -~]{0,8}", prop::collection::vec("[ -~]{0,8}", 0..3), 0..4)) {
            let value = json!(fields);

            prop_assert_eq!(parse(&value.to_string()), Ok(value));
        }
    }
}
