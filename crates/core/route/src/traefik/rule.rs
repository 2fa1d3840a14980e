//! The rules of Traefik's routers: `Host`, `Path` and `PathPrefix`, combined by `&&`, `||` and parentheses.

use crate::{Host, PathKind, PathMatch, ROUTES_MAX, shorten, url};

const DEPTH_MAX: u32 = 16;

/// An error in a rule.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RuleError {
    #[error("it has more than {DEPTH_MAX} levels of parentheses")]
    TooDeep,
    #[error("it has more than {ROUTES_MAX} alternatives")]
    TooManyAlternatives,
    #[error("Drover does not support negation with !")]
    Negation,
    #[error("Drover supports Host, Path and PathPrefix, and not {name}")]
    UnknownMatcher { name: String },
    #[error("expected {expected} at the end")]
    UnexpectedEnd { expected: &'static str },
    #[error("expected {expected} before {rest}")]
    UnexpectedText { expected: &'static str, rest: String },
    #[error("&& combines two hosts or two paths: use ||")]
    Contradiction,
    #[error(transparent)]
    Url(#[from] url::UrlError),
}

/// One alternative of a rule.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Matcher {
    pub(super) host: Option<Host>,
    pub(super) path: Option<PathMatch>,
}

/// Returns the alternatives of a rule (its disjunctive normal form).
pub(super) fn parse(rule: &str) -> Result<Vec<Matcher>, RuleError> {
    let mut parser = Parser { rest: rule };
    let matchers = parser.disjunction(0)?;
    if parser.rest.trim().is_empty() { Ok(matchers) } else { Err(parser.expected("&& or ||")) }
}

struct Parser<'t> {
    rest: &'t str,
}

impl<'t> Parser<'t> {
    fn disjunction(&mut self, depth: u32) -> Result<Vec<Matcher>, RuleError> {
        let mut matchers = self.conjunction(depth)?;
        while self.take("||") {
            matchers.extend(self.conjunction(depth)?);
            check_count(matchers.len())?;
        }
        Ok(matchers)
    }

    fn conjunction(&mut self, depth: u32) -> Result<Vec<Matcher>, RuleError> {
        let mut matchers = self.operand(depth)?;
        while self.take("&&") {
            let others = self.operand(depth)?;
            check_count(matchers.len() * others.len())?;
            let pairs = matchers.iter().flat_map(|left| others.iter().map(|right| intersect(left, right)));
            matchers = pairs.collect::<Result<_, _>>()?;
        }
        Ok(matchers)
    }

    fn operand(&mut self, depth: u32) -> Result<Vec<Matcher>, RuleError> {
        if depth == DEPTH_MAX {
            return Err(RuleError::TooDeep);
        }
        if self.take("!") {
            return Err(RuleError::Negation);
        }
        let matchers = if self.take("(") { self.disjunction(depth + 1)? } else { self.call()? };
        if self.take(")") { Ok(matchers) } else { Err(self.expected(")")) }
    }

    /// Parses a matcher up to its closing parenthesis.
    fn call(&mut self) -> Result<Vec<Matcher>, RuleError> {
        let end = self.rest.find(|c: char| !c.is_ascii_alphabetic()).unwrap_or(self.rest.len());
        let name;
        (name, self.rest) = self.rest.split_at(end);
        let path_kind = match name.to_ascii_lowercase().as_str() {
            "" => return Err(self.expected("Host, Path or PathPrefix")),
            "host" => None,
            "path" => Some(PathKind::Exact),
            "pathprefix" => Some(PathKind::Prefix),
            _ => return Err(RuleError::UnknownMatcher { name: shorten(name) }),
        };
        if !self.take("(") {
            return Err(self.expected("("));
        }
        let mut matchers = Vec::new();
        while matchers.is_empty() || self.take(",") {
            let text = self.quoted()?;
            matchers.push(match path_kind {
                None => Matcher { host: Some(url::host(text)?), path: None },
                Some(kind) => Matcher { host: None, path: Some(url::path(text, kind)?) },
            });
            check_count(matchers.len())?;
        }
        Ok(matchers)
    }

    fn quoted(&mut self) -> Result<&'t str, RuleError> {
        let quote = ["`", "\""].into_iter().find(|quote| self.take(quote));
        let parts = quote.and_then(|quote| self.rest.split_once(quote));
        let (text, rest) = parts.ok_or_else(|| self.expected("a value between backticks"))?;
        self.rest = rest;
        Ok(text)
    }

    /// Skips spaces, and the token if it follows.
    fn take(&mut self, token: &str) -> bool {
        self.rest = self.rest.trim_start();
        self.rest.strip_prefix(token).map(|rest| self.rest = rest).is_some()
    }

    fn expected(&self, expected: &'static str) -> RuleError {
        match self.rest.trim() {
            "" => RuleError::UnexpectedEnd { expected },
            rest => RuleError::UnexpectedText { expected, rest: shorten(rest) },
        }
    }
}

fn intersect(left: &Matcher, right: &Matcher) -> Result<Matcher, RuleError> {
    if left.host.is_some() && right.host.is_some() || left.path.is_some() && right.path.is_some() {
        return Err(RuleError::Contradiction);
    }
    Ok(Matcher {
        host: left.host.as_ref().or(right.host.as_ref()).cloned(),
        path: left.path.as_ref().or(right.path.as_ref()).cloned(),
    })
}

fn check_count(count: usize) -> Result<(), RuleError> {
    if count > ROUTES_MAX { Err(RuleError::TooManyAlternatives) } else { Ok(()) }
}
