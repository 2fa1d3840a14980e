//! Conversion of YAML to JSON, without aliases and tags. `saphyr-parser` does the parsing.

use saphyr_parser::{Event, Parser, ScalarStyle, StrInput};
use serde_json::{Map, Value};

/// Parses the first document of a text. Errors have the line.
pub(crate) fn parse(text: &str) -> Result<Value, String> {
    let mut reader = Reader { parser: Parser::new_from_str(text), line: 1 };
    let value = reader.value().and_then(|value| value.ok_or_else(|| "the file is empty".to_owned()));
    value.map_err(|problem| format!("line {}: {problem}", reader.line))
}

struct Reader<'a> {
    parser: Parser<'a, StrInput<'a>>,
    line: usize,
}

impl Reader<'_> {
    /// Returns the next value; `None` at the end of a sequence or a mapping.
    fn value(&mut self) -> Result<Option<Value>, String> {
        let Some(next) = self.parser.next_event() else { return Ok(None) };
        let (event, span) = next.map_err(|error| {
            self.line = error.marker().line();
            error.info().to_owned()
        })?;
        self.line = span.start.line();
        match event {
            Event::Nothing | Event::StreamStart | Event::DocumentStart(_) => self.value(),
            Event::SequenceEnd | Event::MappingEnd | Event::DocumentEnd | Event::StreamEnd => Ok(None),
            Event::Scalar(text, ScalarStyle::Plain, ..) => plain_scalar(&text).map(Some),
            Event::Scalar(text, ..) => Ok(Some(text.into())),
            Event::SequenceStart(..) => {
                std::iter::from_fn(|| self.value().transpose()).collect::<Result<Value, _>>().map(Some)
            }
            Event::MappingStart(..) => self.mapping().map(Some),
            Event::Alias(_) => Err("aliases are not supported: use $ref".to_owned()),
        }
    }

    fn mapping(&mut self) -> Result<Value, String> {
        let mut fields = Map::new();
        while let Some(key) = self.value()? {
            let Value::String(key) = key else { return Err(format!("the key {key} needs quotes")) };
            if fields.contains_key(&key) {
                return Err(format!("the key {key} occurs twice"));
            }
            fields.insert(key, self.value()?.unwrap_or_default());
        }
        Ok(fields.into())
    }
}

fn plain_scalar(text: &str) -> Result<Value, String> {
    match text {
        // The document has no nulls. In `{description: a, b}`, `b` is a key without a value.
        "" | "~" | "null" => Err("a value is missing: put 'null' and texts with commas in quotes".to_owned()),
        "true" => Ok(true.into()),
        "false" => Ok(false.into()),
        _ => Ok(text.parse().map_or_else(|_not_a_number| text.into(), Value::Number)),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_plain_scalars_are_numbers_and_booleans() {
        let value = parse("a: [1, -0.5, true, '1', 'true', 3.1.0]\nb:\n  - {'200': x y}\n  - []\n");

        assert_eq!(
            value,
            Ok(json!({ "a": [1, -0.5, true, "1", "true", "3.1.0"], "b": [{ "200": "x y" }, []] }))
        );
    }

    #[test]
    fn mistakes_are_reported_with_their_line() {
        for (text, expected) in [
            ("a: 1\na: 2", "line 2: the key a occurs twice"),
            ("a: 1\n200: b", "line 2: the key 200 needs quotes"),
            ("a: 1\nb: {description: c, d}", "line 2: a value is missing"),
            ("a: 1\nb: [string, null]", "line 2: a value is missing"),
            ("a: &x 1\nb: *x", "line 2: aliases"),
            ("a: 1\nb: [c}", "line 2: "),
            ("", "line 1: the file is empty"),
        ] {
            let error = parse(text).unwrap_err();

            assert!(error.starts_with(expected), "{text:?}: {error}");
        }
    }
}
