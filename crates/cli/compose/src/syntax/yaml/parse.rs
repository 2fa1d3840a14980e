//! Construction of nodes from the events of a YAML parser.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use saphyr_parser::{Event, Marker, Parser, ScalarStyle, Tag as Written};

use super::indentation::{self, PADDING, Repaired};
use super::{Entry, Map, Node, Tag, Text, Value};
use crate::syntax::budget::{Budget, FILE_BYTES_MAX};
use crate::syntax::location::{Location, Problem};

/// The maximum nesting depth. Compose files need ten levels.
const DEPTH_MAX: usize = 64;
/// The merge key, whose mappings provide the fields that are not set beside it.
const MERGE: &str = "<<";

/// Parses the documents of a file. Later ones override earlier ones.
pub fn parse(file: &Arc<str>, text: &str, budget: &Budget) -> Result<Vec<Node>, Problem> {
    let file_start = Location::start_of(file);
    if text.len() > FILE_BYTES_MAX {
        let size = text.len() as f64 / f64::from(1 << 20);
        return Err(file_start.problem(format!(
            "the file has {size:.1} MiB: a compose file may have {} MiB",
            FILE_BYTES_MAX >> 20
        )));
    }
    build(file, text, None, budget)
}

/// Builds the documents of a text; `padded_lines` is `None` unless its indentation has been repaired.
fn build(
    file: &Arc<str>,
    text: &str,
    padded_lines: Option<BTreeSet<usize>>,
    budget: &Budget,
) -> Result<Vec<Node>, Problem> {
    let is_repaired = padded_lines.is_some();
    let mut builder = Builder {
        file,
        budget,
        padded_lines: padded_lines.unwrap_or_default(),
        open_collections: Vec::new(),
        anchors: BTreeMap::new(),
        documents: Vec::new(),
    };
    let mut parser = Parser::new_from_str(text);
    while let Some(next) = parser.next_event() {
        match next {
            Ok((event, span)) => builder.handle_event(event, &span.start)?,
            Err(error) if !is_repaired && indentation::is_repairable(&error) => {
                let Repaired { text, padded_lines } = indentation::repair(text);
                return build(file, &text, Some(padded_lines), budget);
            }
            Err(error) => {
                let at = builder.location(error.marker());
                let message = format!("{}{}", error.info(), quoting_hint(text, error.marker()));
                return Err(no_break_space(text, &at).unwrap_or_else(|| at.problem(message)));
            }
        }
    }
    Ok(builder.documents)
}

/// Returns the remedy for an error at a character that cannot start a plain scalar, as in `*/5` and `@daily`.
fn quoting_hint(text: &str, error: &Marker) -> &'static str {
    let line = text.lines().nth(error.line().saturating_sub(1)).unwrap_or_default();
    match line.chars().nth(error.col()) {
        Some('*' | '@' | '`' | '%') => ": if the value is text, put it in quotes",
        _ => "",
    }
}

/// Returns an error for a no-break space after a key, as web pages have them. The parser fails a line later.
fn no_break_space(text: &str, error: &Location) -> Option<Problem> {
    (1..).zip(text.lines()).take(error.line).skip(error.line.saturating_sub(2)).find_map(|(line, text)| {
        let (key, _) = text.split_once(":\u{a0}")?;
        let at = Location { file: error.file.clone(), line, column: key.chars().count() + 2 };
        Some(at.problem("a no-break space (U+00A0) follows the colon: replace it with a space"))
    })
}

struct Builder<'a> {
    file: &'a Arc<str>,
    budget: &'a Budget,
    /// The lines whose columns differ from those in the file.
    padded_lines: BTreeSet<usize>,
    open_collections: Vec<OpenCollection>,
    /// The values that aliases may refer to; `None` while they are incomplete.
    anchors: BTreeMap<usize, Option<Node>>,
    documents: Vec<Node>,
}

/// A list or a mapping that is being parsed.
struct OpenCollection {
    at: Location,
    tag: Tag,
    anchor: usize,
    content: Content,
}

enum Content {
    List(Vec<Node>),
    Map {
        fields: Map,
        /// The key whose value comes next.
        name: Option<Name>,
        /// The mappings of merge keys; earlier ones take precedence.
        merged: Vec<Node>,
    },
}

/// The key of a field.
enum Name {
    Key(String, Location),
    /// The merge key.
    Merge,
}

impl Builder<'_> {
    fn location(&self, marker: &Marker) -> Location {
        let padding = if self.padded_lines.contains(&marker.line()) { PADDING } else { 0 };
        Location {
            file: self.file.clone(),
            line: marker.line(),
            column: marker.col().saturating_sub(padding) + 1,
        }
    }

    fn handle_event(&mut self, event: Event<'_>, start: &Marker) -> Result<(), Problem> {
        let at = self.location(start);
        match event {
            Event::Nothing
            | Event::StreamStart
            | Event::StreamEnd
            | Event::DocumentStart(_)
            | Event::DocumentEnd => Ok(()),
            Event::Alias(anchor) => {
                let Some(Some(node)) = self.anchors.get(&anchor) else {
                    return Err(at.problem("this alias refers to a value that contains it"));
                };
                self.budget.deduct(node.memory_size(), &at)?;
                let node = node.clone();
                self.add(node)
            }
            Event::Scalar(text, style, anchor, yaml_tag) => {
                let (tag, is_string) = tag(yaml_tag.as_deref(), &at)?;
                let is_quoted = is_string || style != ScalarStyle::Plain;
                let is_null = !is_quoted && matches!(&*text, "" | "~" | "null" | "Null" | "NULL");
                let text = Text { text: text.into_owned(), is_quoted };
                let value = if is_null { Value::Null } else { Value::Text(text) };
                self.complete(Node { value, at, tag }, anchor)
            }
            Event::SequenceStart(anchor, yaml_tag) => {
                self.begin(at, yaml_tag.as_deref(), anchor, Content::List(Vec::new()))
            }
            Event::MappingStart(anchor, yaml_tag) => {
                let content = Content::Map { fields: Map::new(), name: None, merged: Vec::new() };
                self.begin(at, yaml_tag.as_deref(), anchor, content)
            }
            Event::SequenceEnd | Event::MappingEnd => self.end(),
        }
    }

    fn begin(
        &mut self,
        at: Location,
        tag: Option<&Written>,
        anchor: usize,
        content: Content,
    ) -> Result<(), Problem> {
        if self.open_collections.len() == DEPTH_MAX {
            return Err(at.problem(format!("values are nested more than {DEPTH_MAX} levels deep")));
        }
        if anchor != 0 {
            self.anchors.insert(anchor, None);
        }
        let (tag, _) = self::tag(tag, &at)?;
        self.open_collections.push(OpenCollection { at, tag, anchor, content });
        Ok(())
    }

    fn end(&mut self) -> Result<(), Problem> {
        let Some(OpenCollection { at, tag, anchor, content }) = self.open_collections.pop() else {
            return Ok(());
        };
        let value = match content {
            Content::List(items) => Value::List(items),
            Content::Map { mut fields, name: _, merged } => {
                for source in merged {
                    add_defaults(&mut fields, source)?;
                }
                Value::Map(fields)
            }
        };
        self.complete(Node { value, at, tag }, anchor)
    }

    fn complete(&mut self, node: Node, anchor: usize) -> Result<(), Problem> {
        if anchor != 0 {
            self.budget.deduct(node.memory_size(), &node.at)?;
            self.anchors.insert(anchor, Some(node.clone()));
        }
        self.add(node)
    }

    /// Adds a value to the innermost list or mapping.
    fn add(&mut self, node: Node) -> Result<(), Problem> {
        let Some(parent) = self.open_collections.last_mut() else {
            self.documents.push(node);
            return Ok(());
        };
        match &mut parent.content {
            Content::List(items) => items.push(node),
            Content::Map { fields, name, merged } => match name.take() {
                None => {
                    *name = Some(match node.value {
                        Value::Text(Text { text, is_quoted: false }) if text == MERGE => Name::Merge,
                        Value::Text(Text { text, is_quoted: _ }) => Name::Key(text, node.at),
                        Value::Null | Value::List(_) | Value::Map(_) => {
                            return Err(node.problem(format!("a key is a single value, not {}", node.kind())));
                        }
                    });
                }
                Some(Name::Merge) => merged.push(node),
                Some(Name::Key(key, at)) => {
                    if let Some(first) = fields.get(&key) {
                        return Err(at.problem(format!(
                            "`{key}` is a duplicate key, which is already defined in line {}",
                            first.at.line
                        )));
                    }
                    fields.insert(key, Entry { at, node });
                }
            },
        }
        Ok(())
    }
}

/// Adds the fields of a mapping, or of a list of mappings, that are not set yet.
fn add_defaults(fields: &mut Map, source: Node) -> Result<(), Problem> {
    match source.value {
        Value::Null => {}
        Value::Map(map) => {
            for (name, entry) in map {
                fields.entry(name).or_insert(entry);
            }
        }
        Value::List(items) if items.iter().all(|item| item.fields().is_some()) => {
            for item in items {
                add_defaults(fields, item)?;
            }
        }
        Value::Text(_) | Value::List(_) => {
            return Err(source
                .at
                .problem("`<<` takes a mapping or a list of mappings, such as `<<: *default`"));
        }
    }
    Ok(())
}

/// Parses a tag, and returns whether it makes the value a string.
fn tag(yaml_tag: Option<&Written>, at: &Location) -> Result<(Tag, bool), Problem> {
    let Some(yaml_tag) = yaml_tag else { return Ok((Tag::None, false)) };
    match yaml_tag.suffix.as_str() {
        "reset" => Ok((Tag::Reset, false)),
        "override" => Ok((Tag::Override, false)),
        _ if yaml_tag.is_yaml_core_schema() => Ok((Tag::None, yaml_tag.suffix == "str")),
        other => Err(at.problem(format!("unknown tag `!{other}`: Compose knows `!reset` and `!override`"))),
    }
}

#[cfg(test)]
mod tests;
