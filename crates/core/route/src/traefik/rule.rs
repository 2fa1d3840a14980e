//! The rules of Traefik's routers: matchers, combined by `&&`, `||`, `!` and parentheses.

use super::{MemoryBudget, matcher};
use crate::{Condition, Host, Matcher, PathKind, PathMatch, ROUTES_MAX, Reason, shorten};

const DEPTH_MAX: u32 = 16;
const CONDITIONS_MAX: usize = 32;

/// An error in a rule.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RuleError {
    #[error("it has more than {DEPTH_MAX} levels of parentheses")]
    TooDeep,
    #[error("it has more than {ROUTES_MAX} alternatives")]
    TooManyAlternatives,
    #[error("it combines more than {CONDITIONS_MAX} matchers by &&")]
    TooManyConditions,
    #[error(
        "{name} is no matcher: use Host, HostRegexp, Path, PathPrefix, PathRegexp, Method, Header, HeaderRegexp, Query, \
         QueryRegexp or ClientIP"
    )]
    UnknownMatcher { name: String },
    #[error("write {name}(`NAME`, `VALUE`)")]
    Pair { name: String },
    #[error(
        "{{NAME:PATTERN}} is the syntax of Traefik 2, and matches no host in Traefik 3: write a regular expression such as \
         ^.+\\.example\\.com$"
    )]
    Template,
    #[error("expected {expected} at the end")]
    UnexpectedEnd { expected: &'static str },
    #[error("expected {expected} before {rest}")]
    UnexpectedText { expected: &'static str, rest: String },
    #[error("&& combines two hosts or two paths that no request has: use ||")]
    Contradiction,
}

/// A rule in disjunctive normal form.
pub(super) struct Rule {
    conditions: Vec<Condition>,
    terms: Terms,
}

/// For each alternative, the indexes of the conditions that must all hold. Copies of them could take much memory.
type Terms = Vec<Vec<usize>>;

/// One alternative of a rule. The proxy finds it by its host and path.
pub(super) struct Alternative {
    pub(super) host: Host,
    pub(super) path: PathMatch,
    pub(super) conditions: Vec<Condition>,
}

impl Rule {
    pub(super) fn parse(text: &str, memory_budget: &MemoryBudget) -> Result<Self, Reason> {
        let mut parser = Parser { rest: text, is_negated: false, conditions: Vec::new(), memory_budget };
        let mut terms = parser.disjunction(0)?;
        if !parser.rest.trim().is_empty() {
            return Err(parser.expected("&& or ||"));
        }
        memory_budget
            .deduct(terms.iter().map(|term| size_of_val(term) + size_of_val(term.as_slice())).sum())?;
        let conditions = parser.conditions;
        terms.retain(|term| Parts::of(term, &conditions).is_satisfiable());
        if terms.is_empty() { Err(RuleError::Contradiction.into()) } else { Ok(Self { conditions, terms }) }
    }

    pub(super) fn alternatives(&self) -> impl Iterator<Item = Alternative> {
        self.terms.iter().map(|term| {
            let parts = Parts::of(term, &self.conditions);
            let mut conditions: Vec<Condition> = parts.others.iter().copied().cloned().collect();
            conditions.sort();
            conditions.dedup();
            Alternative {
                host: parts.narrowest_host().cloned().unwrap_or_else(|| Host(Host::ANY.to_owned())),
                path: parts.narrowest_path().cloned().unwrap_or(PathMatch::ALL),
                conditions,
            }
        })
    }
}

/// The conditions of one alternative, by kind.
#[derive(Default)]
struct Parts<'r> {
    hosts: Vec<&'r Host>,
    paths: Vec<&'r PathMatch>,
    others: Vec<&'r Condition>,
}

impl<'r> Parts<'r> {
    fn of(term: &[usize], conditions: &'r [Condition]) -> Self {
        let mut parts = Self::default();
        for index in term {
            match &conditions[*index] {
                Condition { matcher: Matcher::Host(host), is_negated: false } => parts.hosts.push(host),
                Condition { matcher: Matcher::Path(path), is_negated: false } => parts.paths.push(path),
                other => parts.others.push(other),
            }
        }
        parts
    }

    fn narrowest_host(&self) -> Option<&'r Host> {
        self.hosts.iter().copied().max_by_key(|host| (!host.is_wildcard(), host.as_str().len()))
    }

    fn narrowest_path(&self) -> Option<&'r PathMatch> {
        self.paths.iter().copied().max_by_key(|path| (path.kind == PathKind::Exact, path.path.len()))
    }

    /// Two hosts or paths are either disjoint or one includes the other, so that the narrowest stands for all.
    fn is_satisfiable(&self) -> bool {
        self.narrowest_host().is_none_or(|inner| self.hosts.iter().all(|host| host.overlaps(inner)))
            && self
                .narrowest_path()
                .is_none_or(|inner| self.paths.iter().all(|path| path.matches(inner.path.as_bytes())))
    }
}

struct Parser<'t> {
    rest: &'t str,
    /// Inside an odd number of negations, `&&` and `||` change places (De Morgan's laws).
    is_negated: bool,
    conditions: Vec<Condition>,
    memory_budget: &'t MemoryBudget,
}

impl<'t> Parser<'t> {
    fn disjunction(&mut self, depth: u32) -> Result<Terms, Reason> {
        let mut terms = self.conjunction(depth)?;
        while self.take("||") {
            let others = self.conjunction(depth)?;
            terms = self.either(terms, others)?;
        }
        Ok(terms)
    }

    fn conjunction(&mut self, depth: u32) -> Result<Terms, Reason> {
        let mut terms = self.operand(depth)?;
        while self.take("&&") {
            let others = self.operand(depth)?;
            terms = if self.is_negated { sum(terms, others)? } else { product(&terms, &others)? };
        }
        Ok(terms)
    }

    fn either(&self, left: Terms, right: Terms) -> Result<Terms, RuleError> {
        if self.is_negated { product(&left, &right) } else { sum(left, right) }
    }

    fn operand(&mut self, depth: u32) -> Result<Terms, Reason> {
        if depth == DEPTH_MAX {
            return Err(RuleError::TooDeep.into());
        }
        let was_negated = self.is_negated;
        while self.take("!") {
            self.is_negated = !self.is_negated;
        }
        let terms = if self.take("(") { self.disjunction(depth + 1)? } else { self.call()? };
        self.is_negated = was_negated;
        if self.take(")") { Ok(terms) } else { Err(self.expected(")")) }
    }

    /// Parses a matcher up to its closing parenthesis.
    fn call(&mut self) -> Result<Terms, Reason> {
        let end = self.rest.find(|c: char| !c.is_ascii_alphabetic()).unwrap_or(self.rest.len());
        let name;
        (name, self.rest) = self.rest.split_at(end);
        if name.is_empty() {
            return Err(self.expected("a matcher such as Host"));
        }
        if !self.take("(") {
            return Err(self.expected("("));
        }
        let mut arguments = vec![self.quoted()?];
        while self.take(",") {
            arguments.push(self.quoted()?);
        }
        let (first, further) =
            arguments.split_at(if matcher::takes_pair(name) { arguments.len() } else { 1 });
        let mut terms = self.condition(name, first)?;
        for argument in further {
            let others = self.condition(name, &[argument])?;
            terms = self.either(terms, others)?;
        }
        Ok(terms)
    }

    fn condition(&mut self, name: &str, arguments: &[&str]) -> Result<Terms, Reason> {
        let condition = Condition { matcher: matcher::parse(name, arguments)?, is_negated: self.is_negated };
        self.memory_budget.deduct(condition.size_bytes())?;
        self.conditions.push(condition);
        Ok(vec![vec![self.conditions.len() - 1]])
    }

    /// Between double quotes, a backslash would begin an escape sequence of Go.
    fn quoted(&mut self) -> Result<&'t str, Reason> {
        let quote = ["`", "\""].into_iter().find(|quote| self.take(quote));
        let parts = quote.and_then(|quote| self.rest.split_once(quote));
        let parts = parts.filter(|(text, _)| quote == Some("`") || !text.contains('\\'));
        let (text, rest) = parts.ok_or_else(|| self.expected("a value between backticks"))?;
        self.rest = rest;
        Ok(text)
    }

    /// Skips spaces, and the token if it follows.
    fn take(&mut self, token: &str) -> bool {
        self.rest = self.rest.trim_start();
        self.rest.strip_prefix(token).map(|rest| self.rest = rest).is_some()
    }

    fn expected(&self, expected: &'static str) -> Reason {
        match self.rest.trim() {
            "" => RuleError::UnexpectedEnd { expected }.into(),
            rest => RuleError::UnexpectedText { expected, rest: shorten(rest) }.into(),
        }
    }
}

fn sum(mut left: Terms, right: Terms) -> Result<Terms, RuleError> {
    check_count(left.len() + right.len())?;
    left.extend(right);
    Ok(left)
}

fn product(left: &Terms, right: &Terms) -> Result<Terms, RuleError> {
    check_count(left.len() * right.len())?;
    let terms = left.iter().flat_map(|left| right.iter().map(move |right| [&left[..], right].concat()));
    terms
        .map(|term| if term.len() > CONDITIONS_MAX { Err(RuleError::TooManyConditions) } else { Ok(term) })
        .collect()
}

fn check_count(count: usize) -> Result<(), RuleError> {
    if count > ROUTES_MAX { Err(RuleError::TooManyAlternatives) } else { Ok(()) }
}
