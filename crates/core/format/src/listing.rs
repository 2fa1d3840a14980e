//! The option `--format`, and lists that are formatted with it.

use serde_json::Value;

use crate::template::{Budget, Error, MissingField, Template, go_string, size_bytes};
use crate::{escape, table};

/// The budget of `--format` before the size of the input is added.
const BYTES_MAX: usize = 64 << 20;
const STEPS_MAX: usize = 1_000_000;
/// The bytes that are added to the budget for each byte of input, together with one step.
const BYTES_PER_INPUT_BYTE: usize = 32;

/// The field that templates access by key, such as `{{.Label "key"}}`.
const LOOKUP: &str = "Label";

/// A list to be formatted.
pub struct Listing {
    /// The fields of the table's columns, with their headings.
    pub columns: &'static [(&'static str, &'static str)],
    /// Additional fields for templates, with their headings.
    pub extra: &'static [(&'static str, &'static str)],
    /// One object per row. Its field `Label` is for lookups such as `{{.Label "key"}}`, and not a column.
    pub rows: Vec<Value>,
}

impl Listing {
    /// Formats the rows with `format`; the default is a table.
    pub fn render(&self, format: Option<&str>) -> Result<String, Error> {
        let format = format.unwrap_or("table").trim().replace("\\t", "\t").replace("\\n", "\n");
        if format == "json" {
            return Ok(self
                .rows
                .iter()
                .map(|row| crate::json::compact(&without_lookup(row)) + "\n")
                .collect());
        }
        if format.trim_end() == "table" {
            return Ok(self.default_table());
        }
        let budget = budget(&self.rows);
        let Some(columns) = format.strip_prefix("table") else {
            let template = Template::parse(&format, MissingField::Error, &budget)?;
            return self.rows.iter().map(|row| Ok(template.render(row, &budget)? + "\n")).collect();
        };
        let template = Template::parse(columns.trim(), MissingField::Error, &budget)?;
        let mut lines = vec![template.render_with(&self.headings(), &heading_function, &budget)?];
        for row in &self.rows {
            lines.push(template.render(row, &budget)?);
        }
        table::align_table(&lines, &budget)
    }

    /// Returns the table of all columns. Unlike the output of a template, it is for people, and so it is escaped.
    fn default_table(&self) -> String {
        let line = |row: &Value| {
            let cell = |(field, _): &(&str, &str)| escape::field(&go_string(&row[*field])).into_owned();
            self.columns.iter().map(cell).collect::<Vec<_>>().join("\t")
        };
        let lines: Vec<String> = std::iter::once(&self.headings()).chain(&self.rows).map(line).collect();
        table::align_columns(&lines, table::WIDTH_MIN)
    }

    fn headings(&self) -> Value {
        let fields = self.columns.iter().chain(self.extra);
        Value::Object(fields.map(|(field, heading)| ((*field).to_owned(), Value::from(*heading))).collect())
    }
}

/// Returns the budget for formatting values. It grows with them, so that a long list needs no simpler template.
fn budget(values: &[Value]) -> Budget {
    let input_bytes: usize = values.iter().map(size_bytes).sum();
    Budget::new(BYTES_MAX + input_bytes * BYTES_PER_INPUT_BYTE, STEPS_MAX + input_bytes)
}

/// Calls a function in the row of headings. Functions keep a heading as it is, and the heading of a lookup such as
/// `.Label "com.example.rack-name"` is the last part of its key, `rack name`.
fn heading_function(name: &str, arguments: &[&Value]) -> Option<Result<Value, Error>> {
    match (name, arguments) {
        ("json" | "lower" | "title" | "truncate" | "upper", [heading, ..]) => Some(Ok((*heading).clone())),
        (LOOKUP, [Value::String(key)]) => {
            let last_part = key.rsplit('.').next().unwrap_or(key);
            Some(Ok(last_part.replace(['-', '_'], " ").into()))
        }
        _ => None,
    }
}

/// Returns a row without the field for lookups.
fn without_lookup(row: &Value) -> Value {
    let mut row = row.clone();
    if let Some(fields) = row.as_object_mut() {
        fields.remove(LOOKUP);
    }
    row
}

/// Formats one object as JSON, or with a template.
pub fn object(value: &Value, format: &str) -> Result<String, Error> {
    if format == "json" {
        return Ok(crate::json::compact(value));
    }
    let budget = budget(std::slice::from_ref(value));
    Template::parse(format, MissingField::Empty, &budget)?.render(value, &budget)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn listing(name: &str, count: usize) -> Listing {
        let rows = vec![json!({"Name": name, "State": "up"}); count];
        Listing { columns: &[("Name", "NAME"), ("State", "STATE")], extra: &[], rows }
    }

    #[test]
    fn default_table_escapes_control_characters_and_templates_keep_them() {
        let listing = listing("a\x1b\t\nb", 1);

        assert_eq!(listing.render(None).unwrap(), "NAME           STATE\na\\u001b\\t\\nb   up\n");
        assert_eq!(listing.render(Some("{{.Name}}")).unwrap(), "a\x1b\t\nb\n");
    }

    #[test]
    fn all_rows_share_a_budget_that_grows_with_them() {
        let wide = listing("web", 2000).render(Some("{{pad .Name 65535 65535}}"));
        let long = listing("web", 50_000).render(Some(&"{{.State}}".repeat(11)));

        assert!(matches!(wide, Err(Error::TooManyBytes(_))));
        assert_eq!(long.unwrap().lines().count(), 50_000);
    }

    #[test]
    fn labels_are_looked_up_and_stay_out_of_json() {
        let row = json!({"Name": "web", "Label": {"a.b": "x"}, "Labels": "a.b=x"});
        let show = |format: &str| {
            let listing = Listing {
                columns: &[("Name", "NAME")],
                extra: &[("Label", "LABEL")],
                rows: vec![row.clone()],
            };
            listing.render(Some(format)).unwrap()
        };

        assert_eq!(show("{{.Label \"a.b\"}}{{.Label \"no\"}}."), "x.\n");
        assert_eq!(show("json"), "{\"Labels\":\"a.b=x\",\"Name\":\"web\"}\n");
        assert_eq!(
            show("table {{.Label \"a.b\"}}\\t{{.Label \"no.rack-name\"}}\\t{{json .Name}}"),
            "b         rack name   NAME\nx                     \"web\"\n"
        );
    }
}
