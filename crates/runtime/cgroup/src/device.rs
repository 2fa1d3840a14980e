//! Device access rules of cgroups.

use std::fmt;
use std::str::FromStr;

/// The type of a device node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Block,
    Character,
}

impl Kind {
    /// Returns the letter that stands for the type in rules.
    pub fn letter(self) -> char {
        match self {
            Kind::Block => 'b',
            Kind::Character => 'c',
        }
    }
}

/// Permitted operations on a device: read, write and mknod, as the kernel's `BPF_DEVCG_ACC_*` bits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Access(u8);

impl Access {
    const LETTERS: [(char, u8); 3] = [('r', 2), ('w', 4), ('m', 1)];
    /// Read, write and mknod.
    pub const ALL: Access = Access(7);

    pub(crate) fn bits(self) -> u8 {
        self.0
    }

    /// Parses a combination of `r`, `w` and `m`.
    pub fn parse(text: &str) -> Option<Access> {
        let bit = |letter| Access::LETTERS.iter().find(|(known, _)| *known == letter).map(|(_, bit)| bit);
        let bits = text.chars().try_fold(0, |bits, letter| bit(letter).map(|bit| bits | bit))?;
        (bits != 0 && text.len() <= 3).then_some(Access(bits))
    }
}

impl fmt::Display for Access {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let granted = Access::LETTERS.iter().filter(|(_, bit)| self.0 & bit != 0);
        granted.clone().try_for_each(|(letter, _)| write!(f, "{letter}"))
    }
}

/// A rule that allows operations on matching devices.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rule {
    /// `None` matches both types.
    pub kind: Option<Kind>,
    /// `None` matches any major number.
    pub major: Option<u32>,
    /// `None` matches any minor number.
    pub minor: Option<u32>,
    pub access: Access,
}

/// A text that is not a device rule.
#[derive(Debug, thiserror::Error)]
#[error("invalid device cgroup rule format: '{0}'")]
pub struct InvalidDeviceRule(String);

impl FromStr for Rule {
    type Err = InvalidDeviceRule;

    /// Parses the syntax of Docker's `--device-cgroup-rule`, such as `c 13:* rw`.
    fn from_str(text: &str) -> Result<Rule, InvalidDeviceRule> {
        let number = |text: &str| match text {
            "*" => Some(None),
            digits if digits.chars().all(|c| c.is_ascii_digit()) => digits.parse().ok().map(Some),
            _ => None,
        };
        let parsed = || {
            let [kind, numbers, access] = text.split(' ').collect::<Vec<_>>().try_into().ok()?;
            let kind = match kind {
                "a" => None,
                "b" => Some(Kind::Block),
                "c" => Some(Kind::Character),
                _ => return None,
            };
            let (major, minor) = numbers.split_once(':')?;
            Some(Rule { kind, major: number(major)?, minor: number(minor)?, access: Access::parse(access)? })
        };
        parsed().ok_or_else(|| InvalidDeviceRule(text.to_owned()))
    }
}

impl fmt::Display for Rule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let number = |number: Option<u32>| number.map_or("*".to_owned(), |number| number.to_string());
        let Rule { kind, major, minor, access } = *self;
        write!(f, "{} {}:{} {access}", kind.map_or('a', Kind::letter), number(major), number(minor))
    }
}

/// The access of a cgroup's processes to devices.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DevicePolicy {
    /// Access to all devices.
    All,
    /// Access that at least one of these rules allows.
    Only(Vec<Rule>),
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn device_rule_syntax_matches_docker() {
        for text in ["c 13:* rw", "b 8:1 m", "a *:* rwm", "c *:7 r"] {
            assert_eq!(text.parse::<Rule>().unwrap().to_string(), text);
        }
        for text in
            ["c 13:* x", "d 1:1 r", "c 1 r", "c 1:1", "c -1:1 r", "c 1:1 rwmr", "c 1:1 ", "", "c :1 r"]
        {
            let refused = text.parse::<Rule>().unwrap_err().to_string();
            assert_eq!(refused, format!("invalid device cgroup rule format: '{text}'"));
        }
    }
}
