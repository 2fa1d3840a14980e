//! The limits of templates: a few hundred bytes can double a text forty times, or nest loops without an end in sight.

use std::cell::Cell;

use serde_json::Value;

use super::Error;

/// The bytes and steps that templates may still use. Several templates can share one budget.
///
/// Bytes are counted whenever they are read, copied or written, and are not returned. They therefore limit both memory
/// and time. A step is a token that is parsed, an action or operand that is evaluated, or an iteration.
#[derive(Debug)]
pub struct Budget {
    bytes_max: usize,
    steps_max: usize,
    bytes: Cell<usize>,
    steps: Cell<usize>,
}

impl Budget {
    /// Creates a budget of which nothing is used.
    pub fn new(bytes_max: usize, steps_max: usize) -> Self {
        Self { bytes_max, steps_max, bytes: Cell::new(0), steps: Cell::new(0) }
    }

    /// Deducts a number of bytes, or returns an error if the limit is exceeded.
    pub fn deduct_bytes(&self, bytes: usize) -> Result<(), Error> {
        self.bytes.set(self.bytes.get().saturating_add(bytes));
        if self.bytes.get() > self.bytes_max { Err(Error::TooManyBytes(self.bytes_max)) } else { Ok(()) }
    }

    /// Deducts the size of a value.
    pub(super) fn deduct_value(&self, value: &Value) -> Result<(), Error> {
        self.deduct_bytes(size_bytes(value))
    }

    pub(super) fn deduct_step(&self) -> Result<(), Error> {
        self.steps.set(self.steps.get().saturating_add(1));
        if self.steps.get() > self.steps_max { Err(Error::TooManySteps(self.steps_max)) } else { Ok(()) }
    }
}

/// Returns the approximate size of a value in memory.
pub(crate) fn size_bytes(value: &Value) -> usize {
    size_of::<Value>()
        + match value {
            Value::Null | Value::Bool(_) | Value::Number(_) => 0,
            Value::String(text) => text.len(),
            Value::Array(items) => items.iter().map(size_bytes).sum(),
            Value::Object(map) => {
                map.iter().map(|(key, value)| size_of::<String>() + key.len() + size_bytes(value)).sum()
            }
        }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::expand;

    const BYTES_MAX: usize = 1 << 20;
    const STEPS_MAX: usize = 20_000;

    fn render(text: &str, budget: &Budget) -> Result<String, Error> {
        let value =
            json!({"List": (0..100).collect::<Vec<_>>(), "Text": "x".repeat(100_000), "Map": {"a": "b"}});
        expand(text, &value, &|_, _| None, budget)
    }

    #[test]
    fn every_way_to_grow_ends_at_the_limit_of_bytes() {
        let in_loop = |body: &str| format!("{{{{range .List}}}}{body}{{{{end}}}}");
        let repeated = |action: &str| format!("{{{{$a := `\"x`}}}}{}", action.repeat(60));
        for text in [
            repeated("{{$a = print $a $a}}"),
            repeated("{{$a = println $a $a}}"),
            repeated("{{$a = printf `%s%s` $a $a}}"),
            repeated("{{$a = printf `%q` $a}}"),
            repeated("{{$a = json $a}}"),
            repeated("{{$a = pad $a 65535 65535}}"),
            format!("{{{{printf `{}` {} | len}}}}", "%65535d".repeat(5000), "1 ".repeat(5000)),
            format!("{{{{printf `{}` {} | len}}}}", "%.65535f".repeat(5000), "1 ".repeat(5000)),
            "{{join (split (truncate .Text 5000) ``) .Text | len}}".into(),
            "{{split .Text `` | len}}".into(),
            in_loop("{{$.Text}}"),
            in_loop("{{$b := $.Text}}"),
            in_loop("{{if eq $.Text $.Text}}{{end}}"),
            in_loop(&"x".repeat(20_000)),
            in_loop(&format!("{{{{${} := 1}}}}", "v".repeat(20_000))),
            "x".repeat(BYTES_MAX + 1),
        ] {
            let result = render(&text, &Budget::new(BYTES_MAX, STEPS_MAX));

            assert_eq!(result, Err(Error::TooManyBytes(BYTES_MAX)), "{}", crate::truncate(&text, 80));
        }
    }

    #[test]
    fn loops_without_output_and_long_templates_end_at_the_limit_of_steps() {
        for text in [
            "{{range $.List}}".repeat(8) + &"{{end}}".repeat(8),
            format!("{{{{if false}}}}{{{{print {}}}}}{{{{end}}}}", "1 ".repeat(STEPS_MAX)),
        ] {
            let result = render(&text, &Budget::new(usize::MAX, STEPS_MAX));

            assert_eq!(result, Err(Error::TooManySteps(STEPS_MAX)));
        }
    }

    #[test]
    fn template_cannot_call_itself() {
        let text = r#"{{define "a"}}{{template "a"}}{{end}}{{template "a"}}"#;

        let error = render(text, &Budget::new(BYTES_MAX, STEPS_MAX)).unwrap_err();

        assert!(error.to_string().ends_with("{{define}} is not supported"), "{error}");
    }

    #[test]
    fn lookup_cost_depends_on_its_result_not_on_the_whole_value() {
        let text = "{{.Map.a}}{{$.Map.a}}{{index . `Map` `a`}}{{with .Map}}{{.a}}{{end}}{{len .Text}}";

        assert_eq!(render(text, &Budget::new(1000, 100)).as_deref(), Ok("bbbb100000"));
    }
}
