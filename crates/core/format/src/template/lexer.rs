//! The lexer, which splits a template into text and the tokens of its actions.

use serde_json::Value;

use super::{Budget, Error};

/// A token of a template.
#[derive(Debug, Clone, PartialEq)]
pub(super) enum Token {
    /// Text outside of actions.
    Text(String),
    /// An action: the tokens between double braces.
    Action(Vec<ActionToken>),
}

/// A token of an action.
#[derive(Debug, Clone, PartialEq)]
pub(super) enum ActionToken {
    /// A number, a string, a character or a boolean.
    Constant(Value),
    /// `name`
    Name(String),
    /// `$name`
    Variable(String),
    /// `.`
    Dot,
    /// `.name`, and whether it follows the previous token without a space.
    Field { name: String, attached: bool },
    /// `|`
    Pipe,
    /// `,`
    Comma,
    /// `:=`
    Declare,
    /// `=`
    Assign,
    /// `(`
    Open,
    /// `)`
    Close,
}

/// Splits a template into tokens.
pub(super) fn lex(text: &str, budget: &Budget) -> Result<Vec<Token>, Error> {
    let mut tokens = Vec::new();
    let mut rest = text;
    let mut trim_next = false;
    while let Some(start) = rest.find("{{") {
        budget.deduct_step()?;
        let (before, action) = (&rest[..start], &rest[start + 2..]);
        let trims_before = action.starts_with("- ") || action.starts_with("-\n");
        push_text(&mut tokens, before, trim_next, trims_before);
        let action = if trims_before { &action[1..] } else { action };
        let end = find_end(action)?;
        let content = &action[..end];
        trim_next = content.ends_with(" -") || content.ends_with("\n-");
        let content = if trim_next { &content[..content.len() - 1] } else { content };
        if !content.trim().starts_with("/*") {
            tokens.push(Token::Action(words(content, budget)?));
        }
        rest = &action[end + 2..];
    }
    push_text(&mut tokens, rest, trim_next, false);
    Ok(tokens)
}

fn push_text(tokens: &mut Vec<Token>, text: &str, trim_start: bool, trim_end: bool) {
    let text = if trim_start { text.trim_start() } else { text };
    let text = if trim_end { text.trim_end() } else { text };
    if !text.is_empty() {
        tokens.push(Token::Text(text.to_owned()));
    }
}

/// Returns the position of the closing braces. Braces in a string do not count.
fn find_end(action: &str) -> Result<usize, Error> {
    if action.trim_start().starts_with("/*") {
        let comment = action.find("*/").ok_or_else(|| Error::new("unclosed comment"))?;
        return action[comment..]
            .find("}}")
            .map(|end| comment + end)
            .ok_or_else(|| Error::new("unclosed action"));
    }
    let mut quote = None;
    let mut escaped = false;
    for (at, c) in action.char_indices() {
        match quote {
            Some(_) if escaped => escaped = false,
            Some(open_quote) if c == '\\' && open_quote != '`' => escaped = true,
            Some(open_quote) if c == open_quote => quote = None,
            Some(_) => {}
            None if matches!(c, '"' | '`' | '\'') => quote = Some(c),
            None if action[at..].starts_with("}}") => return Ok(at),
            None => {}
        }
    }
    Err(Error::new(if quote.is_some() { "unterminated quoted string" } else { "unclosed action" }))
}

fn words(action: &str, budget: &Budget) -> Result<Vec<ActionToken>, Error> {
    let mut words = Vec::new();
    let mut rest = action;
    let mut attached = false;
    while let Some(c) = rest.chars().next() {
        let (word, length) = match c {
            c if c.is_whitespace() => {
                attached = false;
                rest = &rest[c.len_utf8()..];
                continue;
            }
            '|' => (ActionToken::Pipe, 1),
            ',' => (ActionToken::Comma, 1),
            '(' => (ActionToken::Open, 1),
            ')' => (ActionToken::Close, 1),
            ':' if rest.starts_with(":=") => (ActionToken::Declare, 2),
            '=' => (ActionToken::Assign, 1),
            '"' | '`' | '\'' => quoted(rest, c)?,
            '$' => {
                let name = name_at(&rest[1..]);
                (ActionToken::Variable(name.to_owned()), 1 + name.len())
            }
            '.' => {
                let name = name_at(&rest[1..]);
                match name {
                    "" => (ActionToken::Dot, 1),
                    name => (ActionToken::Field { name: name.to_owned(), attached }, 1 + name.len()),
                }
            }
            '-' | '+' | '0'..='9' => number(rest)?,
            c if is_name(c) => {
                let name = name_at(rest);
                let word = match name {
                    "true" => ActionToken::Constant(Value::Bool(true)),
                    "false" => ActionToken::Constant(Value::Bool(false)),
                    "nil" => ActionToken::Constant(Value::Null),
                    name => ActionToken::Name(name.to_owned()),
                };
                (word, name.len())
            }
            other => return Err(Error::new(format!("unexpected {other:?} in action"))),
        };
        budget.deduct_step()?;
        words.push(word);
        rest = &rest[length..];
        attached = true;
    }
    Ok(words)
}

fn is_name(c: char) -> bool {
    c == '_' || c.is_alphanumeric()
}

fn name_at(text: &str) -> &str {
    &text[..text.find(|c| !is_name(c)).unwrap_or(text.len())]
}

fn number(text: &str) -> Result<(ActionToken, usize), Error> {
    let digits = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-' | '+');
    let length = text.find(|c| !digits(c)).unwrap_or(text.len());
    let literal = &text[..length];
    let unsigned = literal.trim_start_matches('+');
    let value = unsigned
        .parse::<i64>()
        .map(Value::from)
        .or_else(|_| unsigned.parse::<f64>().map(Value::from))
        .map_err(|_| Error::new(format!("bad number syntax: {literal:?}")))?;
    Ok((ActionToken::Constant(value), length))
}

fn quoted(text: &str, quote: char) -> Result<(ActionToken, usize), Error> {
    let mut content = String::new();
    let mut chars = text.char_indices().skip(1);
    while let Some((at, c)) = chars.next() {
        if c == quote {
            let value = match quote {
                '\'' => Value::from(content.chars().next().map_or(0, u32::from)),
                _ => Value::from(content),
            };
            return Ok((ActionToken::Constant(value), at + 1));
        }
        if c != '\\' || quote == '`' {
            content.push(c);
            continue;
        }
        let Some((_, escape)) = chars.next() else { break };
        content.push(match escape {
            'n' => '\n',
            't' => '\t',
            'r' => '\r',
            other => other,
        });
    }
    Err(Error::new("unterminated quoted string"))
}
