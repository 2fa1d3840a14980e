//! Conversion of scalars to typed values.

use std::collections::BTreeMap;
use std::str::FromStr;

use format::{boolean, duration, size};

use crate::syntax::location::Problem;
use crate::syntax::yaml::{Node, Value};

type Read<T> = Result<T, Problem>;

impl Node {
    /// Parses a boolean.
    pub fn boolean(&self) -> Read<bool> {
        let text = self.as_text().unwrap_or_default();
        boolean::parse(text).map_err(|_| self.problem(format!("{text:?} is neither true nor false")))
    }

    /// Parses a number.
    pub fn number<T: FromStr>(&self) -> Read<T> {
        let text = self.as_text().unwrap_or_default();
        text.parse().map_err(|_| self.problem(format!("{text:?} is not a valid number")))
    }

    /// Parses a duration, in nanoseconds.
    pub fn duration(&self) -> Read<i64> {
        let text = self.as_text().unwrap_or_default();
        match duration::parse_with_days(text) {
            Ok(nanoseconds) if nanoseconds >= 0 => Ok(nanoseconds),
            _ => Err(self.problem(format!("{text:?} is not a duration: use a value such as 10s or 1m30s"))),
        }
    }

    /// Parses a size, in bytes.
    pub fn byte_size(&self) -> Read<i64> {
        let text = self.as_text().unwrap_or_default();
        size::parse(text)
            .map_err(|_| self.problem(format!("{text:?} is not a size: use a value such as 64M or 1G")))
    }

    /// Parses a number of CPUs, in billionths.
    pub fn nano_cpus(&self) -> Read<i64> {
        let text = self.as_text().unwrap_or_default();
        match text.parse::<f64>() {
            Ok(cpus) if (0.0..1e6).contains(&cpus) => Ok((cpus * 1e9).round() as i64),
            _ => Err(self.problem(format!("{text:?} is not a number of CPUs: use a value such as 0.5"))),
        }
    }

    /// Parses a file mode: octal if it has a leading 0 or quotes, otherwise decimal.
    pub fn mode(&self) -> Read<u32> {
        let Value::Text(text) = &self.value else { return Err(self.problem("expected a mode")) };
        let octal = text
            .text
            .strip_prefix("0o")
            .or_else(|| text.text.strip_prefix('0').filter(|rest| !rest.is_empty()));
        let mode = match octal {
            Some(digits) => u32::from_str_radix(digits, 8),
            None if text.is_quoted => u32::from_str_radix(&text.text, 8),
            None => text.text.parse(),
        };
        mode.ok().filter(|mode| *mode <= 0o7777).ok_or_else(|| {
            self.problem(format!(
                "{:?} is not a file mode: use an octal number with a leading 0, such as 0440",
                text.text
            ))
        })
    }

    /// Returns the text if it is one of `words`.
    pub fn choice(&self, words: &[&str]) -> Read<String> {
        let text = self.as_text().unwrap_or_default();
        if words.contains(&text) {
            return Ok(text.to_owned());
        }
        Err(self.problem(format!("{text:?} is not one of {}", words.join(", "))))
    }

    /// Returns the texts of a list.
    pub fn words(&self) -> Vec<String> {
        self.items().iter().filter_map(|item| item.as_text().map(str::to_owned)).collect()
    }

    /// Returns a mapping as labels; a key without a value gets an empty one.
    pub fn labels(&self) -> BTreeMap<String, String> {
        let value = |node: &Node| node.as_text().unwrap_or_default().to_owned();
        self.fields().into_iter().flatten().map(|(name, entry)| (name.clone(), value(&entry.node))).collect()
    }

    /// Parses a field, unless it is missing or null.
    pub fn read<T>(&self, name: &str, read: impl Fn(&Node) -> Read<T>) -> Read<Option<T>> {
        self.get(name).map(read).transpose()
    }

    /// Returns the text of a field, which is empty if there is none.
    pub fn text_of(&self, name: &str) -> String {
        self.get(name).and_then(Node::as_text).unwrap_or_default().to_owned()
    }

    /// Returns the texts of a list field.
    pub fn words_of(&self, name: &str) -> Vec<String> {
        self.get(name).map(Node::words).unwrap_or_default()
    }

    /// Returns the labels of a mapping field.
    pub fn labels_of(&self, name: &str) -> BTreeMap<String, String> {
        self.get(name).map(Node::labels).unwrap_or_default()
    }

    /// Returns the items of a list field.
    pub fn items_of(&self, name: &str) -> &[Node] {
        self.get(name).map(Node::items).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use crate::syntax::budget::Budget;
    use crate::syntax::yaml::{Node, parse};

    fn node(text: &str) -> Node {
        parse(&"f".into(), text, &Budget::default()).unwrap().remove(0)
    }

    #[test]
    fn quoted_and_prefixed_modes_are_parsed_as_octal() {
        for (text, mode) in [
            ("0440", 0o440),
            ("0o440", 0o440),
            ("\"0440\"", 0o440),
            ("\"440\"", 0o440),
            ("288", 0o440),
            ("0", 0),
        ] {
            assert_eq!(node(text).mode().unwrap(), mode, "{text}");
        }
        for text in ["0888", "\"9\"", "x", "99999"] {
            assert!(node(text).mode().is_err(), "{text}");
        }
    }

    #[test]
    fn units_are_parsed_and_invalid_values_reported() {
        assert_eq!(node("1m30s").duration().unwrap(), 90_000_000_000);
        assert_eq!(node("1w1.5d2h").duration().unwrap(), node("206h").duration().unwrap());
        assert_eq!(node("0.5").nano_cpus().unwrap(), 500_000_000);
        assert_eq!(node("1gb").byte_size().unwrap(), 1 << 30);
        assert!(node("Yes").boolean().unwrap());
        assert_eq!(
            node("10").duration().unwrap_err().to_string(),
            "f:1:1: \"10\" is not a duration: use a value such as 10s or 1m30s"
        );
        assert!(node("-1s").duration().is_err());
        assert!(node("-1").nano_cpus().is_err() && node("NaN").nano_cpus().is_err());
        assert!(node("a").choice(&["b", "c"]).unwrap_err().what.ends_with("is not one of b, c"));
    }
}
