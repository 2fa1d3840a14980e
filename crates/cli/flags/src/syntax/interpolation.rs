//! Variable interpolation: `$NAME`, `${NAME}`, and the forms with a default, an alternative or an error.
//!
//! No library is used, because `shellexpand` knows only the form with a default.

use std::cell::RefCell;
use std::collections::BTreeSet;

use engine_json::UnsetEffect;

use crate::syntax::budget::Budget;
use crate::syntax::location::{Diagnostics, Location, Problem};

/// The maximum nesting depth of variables in the operands of others.
const DEPTH_MAX: usize = 16;

/// Interpolation with the values that `lookup` returns.
pub struct Interpolation<'a> {
    lookup: &'a dyn Fn(&str) -> Option<String>,
    budget: &'a Budget,
    /// The unset variables for which a warning has been recorded.
    unset: RefCell<BTreeSet<String>>,
}

impl<'a> Interpolation<'a> {
    pub fn new(lookup: &'a dyn Fn(&str) -> Option<String>, budget: &'a Budget) -> Self {
        Self { lookup, budget, unset: RefCell::default() }
    }

    /// Returns a variable's value.
    pub fn get(&self, name: &str) -> Option<String> {
        (self.lookup)(name)
    }

    /// Interpolates the variables in a text.
    pub fn interpolate(
        &self,
        text: &str,
        at: &Location,
        diagnostics: &mut Diagnostics,
    ) -> Result<String, Problem> {
        if !text.contains('$') {
            return Ok(text.to_owned());
        }
        let mut reader = Reader { all: text, rest: text, variables: self, at, diagnostics };
        let mut out = String::new();
        reader.parse_until_end(&mut out, Nesting { level: 0, is_used: true })?;
        Ok(out)
    }
}

/// The nesting depth of the parser, and whether its output is used.
#[derive(Clone, Copy)]
struct Nesting {
    level: usize,
    is_used: bool,
}

struct Reader<'r> {
    all: &'r str,
    rest: &'r str,
    variables: &'r Interpolation<'r>,
    at: &'r Location,
    diagnostics: &'r mut Diagnostics,
}

impl Reader<'_> {
    /// Parses to the end of the text or, inside a variable, to its closing brace.
    fn parse_until_end(&mut self, out: &mut String, depth: Nesting) -> Result<(), Problem> {
        let mut braces = 0;
        loop {
            let is_special = |c: char| c == '$' || (depth.level > 0 && matches!(c, '{' | '}'));
            let literal_length = self.rest.find(is_special).unwrap_or(self.rest.len());
            self.push(out, &self.rest[..literal_length], depth)?;
            self.rest = &self.rest[literal_length..];
            match self.rest.bytes().next() {
                Some(b'$') => self.parse_dollar(out, depth)?,
                Some(b'}') if braces == 0 => return Ok(()),
                Some(brace) => {
                    braces += if brace == b'{' { 1 } else { -1 };
                    self.push(out, &self.rest[..1], depth)?;
                    self.rest = &self.rest[1..];
                }
                None if depth.level > 0 => return Err(self.malformed()),
                None => return Ok(()),
            }
        }
    }

    fn push(&self, out: &mut String, text: &str, depth: Nesting) -> Result<(), Problem> {
        if depth.is_used {
            self.variables.budget.deduct(text.len(), self.at)?;
            out.push_str(text);
        }
        Ok(())
    }

    /// Parses a variable, or an escaped dollar sign.
    fn parse_dollar(&mut self, out: &mut String, depth: Nesting) -> Result<(), Problem> {
        let rest = &self.rest[1..];
        if let Some(rest) = rest.strip_prefix('$') {
            self.rest = rest;
            return self.push(out, "$", depth);
        }
        let (is_braced, rest) = match rest.strip_prefix('{') {
            Some(rest) => (true, rest),
            None => (false, rest),
        };
        let length = rest.find(|c: char| !c.is_ascii_alphanumeric() && c != '_').unwrap_or(rest.len());
        let (name, rest) = rest.split_at(length);
        if name.is_empty() || name.starts_with(|c: char| c.is_ascii_digit()) {
            if is_braced {
                return Err(self.malformed());
            }
            // As in Compose, a dollar sign that starts no variable is literal: `$1`, `$(date)`.
            self.rest = &self.rest[1..];
            return self.push(out, "$", depth);
        }
        self.rest = rest;
        if depth.is_used {
            self.diagnostics.uses.record_use(self.at, name, None, UnsetEffect::Blank);
        }
        if is_braced {
            return self.parse_braced(out, name, depth);
        }
        let value = self.value_without_default(name, depth);
        self.push(out, &value, depth)
    }

    fn parse_braced(&mut self, out: &mut String, name: &str, depth: Nesting) -> Result<(), Problem> {
        let value = self.variables.get(name);
        let (operator, is_set) = match self.rest.strip_prefix(':') {
            Some(rest) => (rest, value.as_deref().is_some_and(|value| !value.is_empty())),
            None => (self.rest, value.is_some()),
        };
        let sign = operator.bytes().next().unwrap_or(b' ');
        if let Some(rest) = self.rest.strip_prefix('}') {
            self.rest = rest;
            let value = self.value_without_default(name, depth);
            return self.push(out, &value, depth);
        }
        if !matches!(sign, b'-' | b'?' | b'+') {
            return Err(self.malformed());
        }
        if depth.level == DEPTH_MAX {
            return Err(self.at.problem(format!("variables are nested more than {DEPTH_MAX} levels deep")));
        }
        self.rest = &operator[1..];
        if depth.is_used {
            self.diagnostics.unset.record_use(self.at, name, value.as_deref(), UnsetEffect::Default);
        }
        // An operand that is not used is parsed, but its variables may be unset.
        let uses_operand = depth.is_used && is_set == (sign == b'+');
        let mut operand = String::new();
        self.parse_until_end(&mut operand, Nesting { level: depth.level + 1, is_used: uses_operand })?;
        self.rest = &self.rest[1..];
        match sign {
            b'?' if uses_operand => Err(self.at.problem(match operand.as_str() {
                "" => format!("required variable {name} is missing a value"),
                message => format!("required variable {name} is missing a value: {message}"),
            })),
            _ if uses_operand => {
                out.push_str(&operand);
                Ok(())
            }
            b'+' => Ok(()),
            _ => self.push(out, &value.unwrap_or_default(), depth),
        }
    }

    /// Returns the value of a variable without a default. Records a warning if it is unset.
    fn value_without_default(&mut self, name: &str, depth: Nesting) -> String {
        let value = self.variables.get(name);
        if depth.is_used {
            self.diagnostics.unset.record_use(self.at, name, value.as_deref(), UnsetEffect::Blank);
        }
        if value.is_none() && depth.is_used && self.variables.unset.borrow_mut().insert(name.to_owned()) {
            self.diagnostics.warn(self.at.problem(format!(
                "the variable {name} is not set: an empty string replaces it; write $$ for a dollar"
            )));
        }
        value.unwrap_or_default()
    }

    fn malformed(&self) -> Problem {
        self.at.problem(format!(
            "invalid variable in {:?}: write $NAME, ${{NAME}} or ${{NAME:-default}}, and $$ for a dollar",
            self.all
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn fill(text: &str) -> (Result<String, String>, usize) {
        let lookup = |name: &str| match name {
            "A" => Some("a".to_owned()),
            "EMPTY" => Some(String::new()),
            "LONG" => Some("x".repeat(1 << 20)),
            _ => None,
        };
        let budget = Budget::default();
        let mut diagnostics = Diagnostics::default();
        let result = Interpolation::new(&lookup, &budget).interpolate(
            text,
            &Location::start_of(&"f".into()),
            &mut diagnostics,
        );
        (result.map_err(|problem| problem.what), diagnostics.warnings.len())
    }

    #[test]
    fn every_interpolation_form_is_supported() {
        for (text, expected) in [
            ("no", "no"),
            ("$A-${A}.$$A", "a-a.$A"),
            ("${A:-x}${EMPTY:-x}${NO:-x}", "axx"),
            ("${A-x}${EMPTY-x}${NO-x}", "ax"),
            ("${A:+x}${EMPTY:+x}${NO:+x}", "x"),
            ("${A+x}${EMPTY+x}${NO+x}", "xx"),
            ("${A:?no}${EMPTY?no}", "a"),
            ("${NO:-${EMPTY:-${A}b}}", "ab"),
            ("${NO:-{\"a\": {}}}!", "{\"a\": {}}!"),
            ("${NO:-$$}", "$"),
            ("${A:-${NO:?never}}", "a"),
            ("é$A€", "éa€"),
            ("$ $1 $(date) ${NO:-^a$} $", "$ $1 $(date) ^a$ $"),
        ] {
            assert_eq!(fill(text), (Ok(expected.to_owned()), 0), "{text}");
        }
    }

    #[test]
    fn missing_variables_are_reported() {
        assert_eq!(fill("$NO$NO${A:-$NEVER}"), (Ok("a".to_owned()), 1));
        assert_eq!(
            fill("${NO:?set it}").0,
            Err("required variable NO is missing a value: set it".to_owned())
        );
        assert_eq!(fill("${EMPTY:?}").0, Err("required variable EMPTY is missing a value".to_owned()));
        for text in ["${", "${A", "${A:", "${A:-", "${A!}", "${1}", "${}", "${A:-${A}"] {
            assert!(fill(text).0.unwrap_err().starts_with("invalid variable"), "{text}");
        }
    }

    #[test]
    fn resource_exhausting_input_is_refused() {
        assert!(fill(&"$LONG".repeat(1_000)).0.unwrap_err().contains("exceeds"));
        assert!(fill(&"${NO:-".repeat(10_000)).0.unwrap_err().contains("levels deep"));
    }

    proptest! {
        #[test]
        fn arbitrary_text_does_not_panic(text in "(\\$|\\{|\\}|:|-|\\?|\\+|A|NO|é){0,24}") {
            let _ = fill(&text);
        }

        #[test]
        fn double_dollar_is_a_literal_dollar(text in "\\PC*") {
            prop_assert_eq!(fill(&text.replace('$', "$$")).0, Ok(text));
        }
    }
}
