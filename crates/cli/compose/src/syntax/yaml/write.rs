//! The YAML writer.

use std::fmt::Write as _;

use super::{Node, Text, Value};

/// Texts that some YAML parser does not read as a string unless they are quoted.
const WORDS: [&str; 10] = ["null", "~", "true", "false", "yes", "no", "on", "off", "y", "n"];

/// The maximum length of an implicit key (YAML 1.2.2, §7.4.2).
const KEY_MAX: usize = 1024;

/// The treatment of dollar signs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DollarEscaping {
    /// They are doubled, so that they are literal when variables are interpolated.
    Escaped,
    /// They are unchanged, because they start variables.
    Unescaped,
}

/// Returns a value as a YAML document.
pub fn write(node: &Node, escaping: DollarEscaping) -> String {
    let mut writer = Writer { out: String::new(), escaping };
    writer.block(node, 0);
    writer.out.trim_start().to_owned()
}

struct Writer {
    out: String,
    escaping: DollarEscaping,
}

impl Writer {
    /// Writes a value after a key or a dash, and ends the line.
    fn block(&mut self, node: &Node, depth: usize) {
        match &node.value {
            Value::Null => self.out.push('\n'),
            Value::Text(text) => {
                self.out.push(' ');
                self.scalar(text, depth);
            }
            Value::List(items) if items.is_empty() => self.out.push_str(" []\n"),
            Value::Map(map) if map.is_empty() => self.out.push_str(" {}\n"),
            Value::List(items) => {
                self.out.push('\n');
                for item in items {
                    self.indent(depth);
                    self.out.push('-');
                    self.item(item, depth + 1);
                }
            }
            Value::Map(map) => {
                self.out.push('\n');
                for (name, entry) in map {
                    self.indent(depth);
                    self.field(name, &entry.node, depth);
                }
            }
        }
    }

    /// Writes an item of a list: the first field of a mapping follows the dash.
    fn item(&mut self, item: &Node, depth: usize) {
        match &item.value {
            Value::Map(map) if !map.is_empty() => {
                for (at, (name, entry)) in map.iter().enumerate() {
                    if at == 0 {
                        self.out.push(' ')
                    } else {
                        self.indent(depth)
                    }
                    self.field(name, &entry.node, depth);
                }
            }
            Value::Null | Value::Text(_) | Value::List(_) | Value::Map(_) => self.block(item, depth),
        }
    }

    fn field(&mut self, name: &str, node: &Node, depth: usize) {
        let is_safe = is_plain(name) && !looks_special(name);
        let key = if is_safe { name.to_owned() } else { quoted(name) };
        if key.chars().count() > KEY_MAX {
            self.out.push_str("? ");
            self.out.push_str(&key);
            self.out.push('\n');
            self.indent(depth);
        } else {
            self.out.push_str(&key);
        }
        self.out.push(':');
        self.block(node, depth + 1);
    }

    fn indent(&mut self, depth: usize) {
        self.out.extend(std::iter::repeat_n("  ", depth));
    }

    fn scalar(&mut self, text: &Text, depth: usize) {
        let escaped = match self.escaping {
            DollarEscaping::Escaped => text.text.replace('$', "$$"),
            DollarEscaping::Unescaped => text.text.clone(),
        };
        if is_literal(&escaped) {
            self.out.push_str(if escaped.ends_with('\n') { "|\n" } else { "|-\n" });
            for line in escaped.lines() {
                if !line.is_empty() {
                    self.indent(depth.max(1));
                }
                self.out.push_str(line);
                self.out.push('\n');
            }
            return;
        }
        let is_safe = if text.is_quoted {
            is_plain(&escaped) && !looks_special(&escaped)
        } else {
            is_plain(&escaped) || escaped.parse::<i64>().is_ok()
        };
        self.out.push_str(&if is_safe { escaped } else { quoted(&escaped) });
        self.out.push('\n');
    }
}

/// Returns `true` if a text of several lines can be written as a literal block.
fn is_literal(text: &str) -> bool {
    let body = text.strip_suffix('\n').unwrap_or(text);
    let is_plain_line = |line: &str| {
        !line.ends_with([' ', '\t'])
            && line
                .chars()
                .all(|c| !c.is_control() && !matches!(c, '\u{2028}' | '\u{2029}' | '\u{feff}' | '\u{85}'))
    };
    body.contains('\n')
        && !body.starts_with([' ', '\t', '\n'])
        && !body.ends_with('\n')
        && body.split('\n').all(is_plain_line)
}

/// Returns `true` if a text has no characters with a meaning in YAML.
fn is_plain(text: &str) -> bool {
    let is_plain_char = |c: char| c.is_ascii_alphanumeric() || "_./$-+=@,:() ".contains(c);
    text.starts_with(|c: char| c.is_ascii_alphanumeric() || "_./$".contains(c))
        && text.chars().all(is_plain_char)
        && !text.ends_with([' ', ':'])
        && !text.contains(": ")
}

/// Returns `true` if some YAML parser reads a text as a number, a boolean or null.
fn looks_special(text: &str) -> bool {
    let is_number = text.starts_with(|c: char| c.is_ascii_digit() || c == '.')
        && text.chars().all(|c| c.is_ascii_hexdigit() || "xXoO._:+-, TZt".contains(c));
    is_number
        || WORDS.iter().any(|word| text.eq_ignore_ascii_case(word))
        || [".inf", ".nan"].iter().any(|word| text.eq_ignore_ascii_case(word))
}

fn quoted(text: &str) -> String {
    let mut out = String::from('"');
    for c in text.chars() {
        match c {
            '"' => out.push_str("\\\""),
            '\\' => out.push_str("\\\\"),
            '\n' => out.push_str("\\n"),
            '\t' => out.push_str("\\t"),
            '\r' => out.push_str("\\r"),
            c if c.is_control() || matches!(c, '\u{2028}' | '\u{2029}' | '\u{feff}' | '\u{85}') => {
                let _ = write!(out, "\\U{:08X}", u32::from(c));
            }
            c => out.push(c),
        }
    }
    out.push('"');
    out
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::syntax::budget::Budget;
    use crate::syntax::yaml::parse;
    use proptest::prelude::*;

    fn read(text: &str) -> Node {
        let mut documents = parse(&"test".into(), text, &Budget::default()).unwrap();
        documents.pop().unwrap()
    }

    #[test]
    fn long_keys_use_the_explicit_key_indicator() {
        let text = format!("- a: y\n  ? {}\n  : x\n", "k".repeat(KEY_MAX + 1));

        assert_eq!(write(&read(&text), DollarEscaping::Unescaped), text);
    }

    #[test]
    fn values_are_written_in_readable_style() {
        let text = "\
a: plain words
b:
  - x
  - w: 1
    z: \"1\"
c: |
  two

  lines
d: {}
e:
f: a$b
g: \"true\"
h: \": \"
";
        assert_eq!(write(&read(text), DollarEscaping::Unescaped), text);
        assert_eq!(write(&read("a: $b"), DollarEscaping::Escaped), "a: $$b\n");
    }

    proptest! {
        #[test]
        fn arbitrary_text_round_trips(texts in proptest::collection::vec("(\\PC|[ \n\t:#$'\"-]){0,12}", 1..6)) {
            let at = crate::syntax::location::Location::start_of(&"test".into());
            let items: Vec<Node> = texts.iter().map(|text| Node::text(text.clone(), &at)).collect();
            let keys = texts.iter().map(|text| (text.clone(), crate::syntax::yaml::Entry { at: at.clone(), node: Node::text(text.clone(), &at) }));
            let keys = Node::new(Value::Map(keys.collect()), &at);
            let node = Node::map([("keys", keys), ("list", Node::new(Value::List(items), &at))], &at);

            let output = write(&node, DollarEscaping::Unescaped);

            prop_assert_eq!(&read(&output), &node, "{}", output);
        }
    }
}
