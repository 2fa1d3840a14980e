//! The argument of `--chmod`: an octal number, or the symbolic notation of `chmod(1)` without a umask.

use std::str::FromStr;

use crate::error::ErrorKind;
use crate::flags::invalid;

const ALL_BITS: u32 = 0o7777;
const EXECUTE_BITS: u32 = 0o111;
const OPERATORS: [char; 3] = ['+', '-', '='];
/// The maximum length of a mode, all of which is applied to each file.
const BYTES_MAX: usize = 256;

/// A change of permissions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ModeChange(Vec<Action>);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Action {
    /// The bits of the classes before the operator.
    mask: u32,
    operator: char,
    permissions: Permissions,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Permissions {
    Bits(u32),
    /// With `X`: directories and executable files also get the execute bits.
    Searchable(u32),
    /// Those that a class has, as in `g=u`.
    OfClass {
        shift: u32,
    },
}

impl ModeChange {
    /// Returns the new permissions of a file.
    pub fn of_file(&self, mode: u32) -> u32 {
        self.apply(mode, if mode & EXECUTE_BITS == 0 { 0 } else { EXECUTE_BITS })
    }

    /// Returns the new permissions of a directory.
    pub fn of_directory(&self, mode: u32) -> u32 {
        self.apply(mode, EXECUTE_BITS)
    }

    fn apply(&self, mode: u32, search_bits: u32) -> u32 {
        self.0.iter().fold(mode, |mode, Action { mask, operator, permissions }| {
            let bits = match permissions {
                Permissions::Bits(bits) => *bits,
                Permissions::Searchable(bits) => bits | search_bits,
                Permissions::OfClass { shift } => ((mode >> shift) & 0o7) * 0o111,
            };
            match operator {
                '+' => mode | (bits & mask),
                '-' => mode & !(bits & mask),
                _ => (mode & !mask) | (bits & mask),
            }
        })
    }
}

impl FromStr for ModeChange {
    type Err = ErrorKind;

    fn from_str(text: &str) -> Result<Self, ErrorKind> {
        let actions = if text.len() > BYTES_MAX {
            None
        } else if text.starts_with(|first: char| first.is_ascii_digit()) {
            let bits = u32::from_str_radix(text, 8).ok().filter(|bits| *bits <= ALL_BITS);
            bits.map(|bits| {
                vec![Action { mask: ALL_BITS, operator: '=', permissions: Permissions::Bits(bits) }]
            })
        } else {
            text.split(',').map(parse_clause).collect::<Option<Vec<_>>>().map(|clauses| clauses.concat())
        };
        let reason = "it is written like 755, +x or u=rwX,go=rX";
        actions.map(Self).ok_or_else(|| invalid("chmod", &format::ellipsize(text, BYTES_MAX), reason))
    }
}

/// Parses classes with their actions, such as `go+r-w`.
fn parse_clause(clause: &str) -> Option<Vec<Action>> {
    let (classes, actions) = clause.split_at(clause.find(OPERATORS)?);
    let table = [('u', 0o4700), ('g', 0o2070), ('o', 0o1007), ('a', ALL_BITS)];
    let mask = if classes.is_empty() { ALL_BITS } else { union(classes, &table)? };
    let operators = actions.chars().filter(|letter| OPERATORS.contains(letter));
    let action = |(operator, text)| Some(Action { mask, operator, permissions: parse_permissions(text)? });
    operators.zip(actions.split(OPERATORS).skip(1)).map(action).collect()
}

fn parse_permissions(text: &str) -> Option<Permissions> {
    let table = [('r', 0o444), ('w', 0o222), ('x', EXECUTE_BITS), ('X', 0), ('s', 0o6000), ('t', 0o1000)];
    Some(match text {
        "u" => Permissions::OfClass { shift: 6 },
        "g" => Permissions::OfClass { shift: 3 },
        "o" => Permissions::OfClass { shift: 0 },
        _ if text.contains('X') => Permissions::Searchable(union(text, &table)?),
        _ => Permissions::Bits(union(text, &table)?),
    })
}

fn union(letters: &str, table: &[(char, u32)]) -> Option<u32> {
    letters
        .chars()
        .try_fold(0, |bits, letter| Some(bits | table.iter().find(|(known, _)| *known == letter)?.1))
}
