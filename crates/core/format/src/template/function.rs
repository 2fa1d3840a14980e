//! The functions of templates: Go's built-in ones, and those of the docker CLI.

use std::cmp::Ordering;

use serde_json::Value;

use super::{Budget, Error};
use crate::json;

/// Limit of the spaces that `pad` adds, and of the width and the precision in `printf`, which the standard library
/// restricts to 16 bits.
const PADDING_MAX: usize = u16::MAX as usize;

/// Calls a function by name. Those that can multiply their arguments deduct the size before they allocate it.
pub(super) fn call(name: &str, arguments: &[&Value], budget: &Budget) -> Result<Value, Error> {
    let wrong = || Error::new(format!("wrong number or kind of arguments for {name}"));
    match (name, arguments) {
        ("json", [value]) => Ok(json::compact(value).into()),
        ("upper", [value]) => Ok(go_string(value).to_uppercase().into()),
        ("lower", [value]) => Ok(go_string(value).to_lowercase().into()),
        ("title", [value]) => Ok(title(&go_string(value)).into()),
        ("join", [Value::Array(items), separator]) => {
            let separator = go_string(separator);
            budget.deduct_bytes(items.len().saturating_mul(separator.len()))?;
            Ok(items.iter().map(go_string).collect::<Vec<_>>().join(&separator).into())
        }
        ("join", [Value::Null, _]) => Ok("".into()),
        ("split", [text, separator]) => split(&go_string(text), &go_string(separator), budget),
        ("truncate", [text, length]) => {
            let length = length.as_u64().and_then(|length| usize::try_from(length).ok()).ok_or_else(wrong)?;
            Ok(go_string(text).chars().take(length).collect::<String>().into())
        }
        ("pad", [text, before, after]) => {
            let spaces = |count: &Value| {
                count.as_u64().map(|count| " ".repeat(count.min(PADDING_MAX as u64) as usize))
            };
            let (before, after) = (spaces(before).ok_or_else(wrong)?, spaces(after).ok_or_else(wrong)?);
            Ok(match go_string(text) {
                text if text.is_empty() => text.into(),
                text => format!("{before}{text}{after}").into(),
            })
        }
        ("println", values) => {
            Ok((values.iter().copied().map(go_string).collect::<Vec<_>>().join(" ") + "\n").into())
        }
        ("print", values) => Ok(print(values).into()),
        ("printf", [Value::String(format), values @ ..]) => printf(format, values, budget).map(Value::from),
        ("len", [value]) => length(value).map(Value::from),
        ("index", [value, keys @ ..]) => keys.iter().copied().try_fold(*value, index).cloned(),
        ("slice", [value, bounds @ ..]) if bounds.len() <= 2 => slice(value, bounds).ok_or_else(wrong),
        ("not", [value]) => Ok((!is_true(value)).into()),
        ("and", [first, rest @ ..]) => Ok(rest
            .iter()
            .copied()
            .fold(*first, |result, next| if is_true(result) { next } else { result })
            .clone()),
        ("or", [first, rest @ ..]) => Ok(rest
            .iter()
            .copied()
            .fold(*first, |result, next| if is_true(result) { result } else { next })
            .clone()),
        ("eq", [value, others @ ..]) if !others.is_empty() => {
            Ok(others.iter().any(|other| order(value, other) == Some(Ordering::Equal)).into())
        }
        ("ne", [a, b]) => Ok((order(a, b) != Some(Ordering::Equal)).into()),
        ("lt" | "le" | "gt" | "ge", [a, b]) => {
            let order = order(a, b).ok_or_else(|| Error::new("incompatible types for comparison"))?;
            Ok(match name {
                "lt" => order.is_lt(),
                "le" => order.is_le(),
                "gt" => order.is_gt(),
                _ => order.is_ge(),
            }
            .into())
        }
        (
            "json" | "upper" | "lower" | "title" | "join" | "split" | "truncate" | "pad" | "printf" | "len",
            _,
        )
        | ("index" | "slice" | "not" | "and" | "or" | "eq" | "ne" | "lt" | "le" | "gt" | "ge", _) => {
            Err(wrong())
        }
        _ => Err(Error::new(format!("function {name:?} not defined"))),
    }
}

/// Returns `true` if a value is neither zero nor empty.
pub(super) fn is_true(value: &Value) -> bool {
    match value {
        Value::Null => false,
        Value::Bool(value) => *value,
        Value::Number(number) => number.as_f64() != Some(0.0),
        Value::String(text) => !text.is_empty(),
        Value::Array(items) => !items.is_empty(),
        Value::Object(map) => !map.is_empty(),
    }
}

/// Formats a value as Go prints it.
pub(crate) fn go_string(value: &Value) -> String {
    match value {
        Value::Null => "<no value>".into(),
        Value::Bool(value) => value.to_string(),
        Value::Number(number) => number.to_string(),
        Value::String(text) => text.clone(),
        Value::Array(items) => format!("[{}]", items.iter().map(go_string).collect::<Vec<_>>().join(" ")),
        Value::Object(map) => {
            let pairs: Vec<_> =
                map.iter().map(|(key, value)| format!("{key}:{}", go_string(value))).collect();
            format!("map[{}]", pairs.join(" "))
        }
    }
}

fn split(text: &str, separator: &str, budget: &Budget) -> Result<Value, Error> {
    let part = |part: &str| budget.deduct_bytes(size_of::<Value>()).map(|()| Value::from(part));
    text.split(separator).map(part).collect::<Result<_, _>>().map(Value::Array)
}

fn title(text: &str) -> String {
    let mut start = true;
    text.chars()
        .flat_map(|c| {
            let upper = start && c.is_alphabetic();
            start = !c.is_alphanumeric();
            if upper { c.to_uppercase().collect::<Vec<_>>() } else { vec![c] }
        })
        .collect()
}

fn print(values: &[&Value]) -> String {
    let mut out = String::new();
    for (at, value) in values.iter().enumerate() {
        if at > 0 && !value.is_string() && !values[at - 1].is_string() {
            out.push(' ');
        }
        out.push_str(&go_string(value));
    }
    out
}

fn length(value: &Value) -> Result<usize, Error> {
    match value {
        Value::String(text) => Ok(text.len()),
        Value::Array(items) => Ok(items.len()),
        Value::Object(map) => Ok(map.len()),
        Value::Null => Ok(0),
        Value::Bool(_) | Value::Number(_) => Err(Error::new(format!("len of {}", go_string(value)))),
    }
}

fn index<'v>(value: &'v Value, key: &Value) -> Result<&'v Value, Error> {
    match (value, key) {
        (Value::Object(map), Value::String(key)) => Ok(map.get(key).unwrap_or(&Value::Null)),
        (Value::Array(items), Value::Number(at)) => {
            let item = at.as_u64().and_then(|at| items.get(usize::try_from(at).ok()?));
            item.ok_or_else(|| Error::new(format!("index out of range: {at}")))
        }
        (Value::Null, _) => Ok(value),
        (value, key) => Err(Error::new(format!("can't index {} with {}", go_string(value), go_string(key)))),
    }
}

fn slice(value: &Value, bounds: &[&Value]) -> Option<Value> {
    let bound = |at: usize, default: usize| match bounds.get(at) {
        Some(value) => value.as_u64().and_then(|value| usize::try_from(value).ok()),
        None => Some(default),
    };
    match value {
        Value::String(text) => text.get(bound(0, 0)?..bound(1, text.len())?).map(Value::from),
        Value::Array(items) => {
            items.get(bound(0, 0)?..bound(1, items.len())?).map(|items| items.to_vec().into())
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::Object(_) => None,
    }
}

fn order(a: &Value, b: &Value) -> Option<Ordering> {
    match (a, b) {
        (Value::Number(a), Value::Number(b)) => a.as_f64()?.partial_cmp(&b.as_f64()?),
        (Value::String(a), Value::String(b)) => Some(a.cmp(b)),
        (Value::Bool(a), Value::Bool(b)) => Some(a.cmp(b)),
        (a, b) => (a == b).then_some(Ordering::Equal),
    }
}

/// Formats values like Go's `Sprintf`, with the verbs that apply to JSON.
fn printf(format: &str, values: &[&Value], budget: &Budget) -> Result<String, Error> {
    let mut out = String::new();
    let mut values = values.iter();
    let mut rest = format;
    while let Some(at) = rest.find('%') {
        out.push_str(&rest[..at]);
        rest = &rest[at + 1..];
        let end = rest.find(|c: char| c.is_ascii_alphabetic() || c == '%').unwrap_or(rest.len());
        let (flags, verb) = (&rest[..end], rest[end..].chars().next());
        rest = rest.get(end + 1..).unwrap_or("");
        let text = match verb {
            None => "%!(NOVERB)".into(),
            Some('%') => "%".into(),
            Some(verb) => match values.next() {
                Some(value) => format_verb(verb, flags, value),
                None => format!("%!{verb}(MISSING)"),
            },
        };
        budget.deduct_bytes(text.len())?;
        out.push_str(&text);
    }
    out.push_str(rest);
    Ok(out)
}

fn format_verb(verb: char, flags: &str, value: &Value) -> String {
    let (width, precision) = flags.split_once('.').unwrap_or((flags, ""));
    let precision = precision.parse::<usize>().ok().map(|precision| precision.min(PADDING_MAX));
    let text = match (verb, value) {
        ('q', value) => format!("{:?}", go_string(value)),
        ('t' | 'v' | 's' | 'd', value) => go_string(value),
        ('f', value) => match value.as_f64() {
            Some(number) => format!("{number:.0$}", precision.unwrap_or(6)),
            None => go_string(value),
        },
        ('x', Value::Number(number)) => {
            number.as_i64().map_or_else(|| number.to_string(), |number| format!("{number:x}"))
        }
        (other, value) => format!("%!{other}({})", go_string(value)),
    };
    let text = match precision {
        Some(precision) if verb == 's' => text.chars().take(precision).collect(),
        _ => text,
    };
    let count = width.trim_start_matches(['-', '+', ' ', '0']).parse::<usize>().unwrap_or(0).min(PADDING_MAX);
    match (width.starts_with('-'), width.starts_with('0') && value.is_number()) {
        (true, _) => format!("{text:<count$}"),
        (false, true) => format!("{text:0>count$}"),
        (false, false) => format!("{text:>count$}"),
    }
}
