//! Placement: constraints, preferences and limits that select the nodes of a task.

use std::net::IpAddr;
use std::str::FromStr;

use crate::{Invalid, Node, Platform, Subnet, node_attribute};

/// The placement specification of a task.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Placement {
    /// Constraints on node attributes, such as `node.role==worker`. A node must match all of them.
    pub constraints: Vec<String>,
    /// Placement preferences: the attributes over whose values tasks are spread, outermost first, such as
    /// `node.labels.rack`.
    pub spread: Vec<String>,
    /// The maximum number of the service's tasks per node; 0 means unlimited.
    pub max_replicas: u64,
    /// The platforms of which the node must have one; none means any.
    pub platforms: Vec<Platform>,
}

impl Placement {
    /// Returns the parsed constraints.
    pub fn parse_constraints(&self) -> Result<Vec<Constraint>, Invalid> {
        self.constraints.iter().map(|text| text.parse()).collect()
    }

    pub(crate) fn validate(&self) -> Result<(), Invalid> {
        self.parse_constraints().map(|_| ())
    }
}

/// A constraint on a node attribute.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Constraint {
    /// The attribute, such as `node.labels.rack`.
    pub key: String,
    pub operator: Operator,
    /// The value to compare with, ignoring case.
    pub value: String,
}

/// The comparison operator of a constraint.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Operator {
    /// `==`
    Equal,
    /// `!=`
    NotEqual,
}

impl Constraint {
    /// Returns `true` if a node matches the constraint. A constraint on an unknown attribute never matches.
    pub fn matches(&self, node: &Node) -> bool {
        let is_equal = match self.key.to_ascii_lowercase().as_str() {
            "node.ip" => has_address(node, &self.value),
            "node.platform.arch" => node_attribute::attribute_value(&self.key, node).map(|value| {
                Platform::canonical_architecture(&value) == Platform::canonical_architecture(&self.value)
            }),
            _ => node_attribute::attribute_value(&self.key, node)
                .map(|value| value.eq_ignore_ascii_case(&self.value)),
        };
        match (is_equal, self.operator) {
            (Some(is_equal), Operator::Equal) => is_equal,
            (Some(is_equal), Operator::NotEqual) => !is_equal,
            (None, Operator::Equal | Operator::NotEqual) => false,
        }
    }
}

/// Returns `true` if the node's address equals the given address or is in the given subnet; `None` if the text is
/// neither.
fn has_address(node: &Node, text: &str) -> Option<bool> {
    if let Ok(address) = text.parse::<IpAddr>() {
        return Some(node.status.address == Some(address));
    }
    let subnet: Subnet = text.parse().ok()?;
    Some(matches!(node.status.address, Some(IpAddr::V4(address)) if subnet.contains(address)))
}

impl FromStr for Constraint {
    type Err = Invalid;

    fn from_str(text: &str) -> Result<Self, Invalid> {
        let (operator, (key, value)) = if let Some(sides) = text.split_once("!=") {
            (Operator::NotEqual, sides)
        } else if let Some(sides) = text.split_once("==") {
            (Operator::Equal, sides)
        } else {
            return Err(Invalid::because(format!("constraint expected one operator from ==, !=: {text:?}")));
        };
        let (key, value) = (key.trim(), value.trim());
        if !is_key(key) {
            return Err(Invalid::because(format!(
                "key '{key}' is invalid: it has letters, digits, '-', '_' and '.', and begins with a letter"
            )));
        }
        if value.is_empty() || !value.chars().all(is_value_char) {
            return Err(Invalid::because(format!(
                "value '{value}' is invalid: it has letters, digits, spaces and :-_.*()?+[]\\^$|/"
            )));
        }
        Ok(Self { key: key.to_owned(), operator, value: value.to_owned() })
    }
}

fn is_key(key: &str) -> bool {
    let mut chars = key.chars();
    let first = chars.next().is_some_and(|c| c.is_ascii_alphabetic() || c == '_');
    let mut rest = chars.peekable();
    first && rest.peek().is_some() && rest.all(|c| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.'))
}

fn is_value_char(c: char) -> bool {
    c.is_ascii_alphanumeric() || c.is_whitespace() || ":-_.*()?+[]\\^$|/".contains(c)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn constraints_parse_as_in_swarm() {
        let parsed: Constraint = " node.role == manager ".parse().unwrap();

        assert_eq!(
            parsed,
            Constraint { key: "node.role".into(), operator: Operator::Equal, value: "manager".into() }
        );
        for valid in ["node.labels.a-b.c!=x y", "node.ip==10.0.0.0/8", "what.ever==1"] {
            assert!(valid.parse::<Constraint>().is_ok(), "{valid}");
        }
        for bad in [
            "node.role",
            "node.role=manager",
            "node.labels.example.com/zone==a",
            "==a",
            "node.role==",
            "1a==b",
            "a==b",
        ] {
            assert!(bad.parse::<Constraint>().is_err(), "{bad}");
        }
    }
}
