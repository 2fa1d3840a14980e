//! A client of nftables: atomic transactions, the differences between a table and its desired contents, and
//! the ruleset of the host.

mod contents;
mod encoder;
mod expression;
mod input;
mod ruleset;

pub use contents::{
    ElementData, ElementFormatter, KeyValue, VerifiedGeneration, diff, elements, track_generation,
};
pub use encoder::{Hook, Map, MapKind, OUTPUT, Transaction};
pub use expression::{
    Expression, Field, Register, TYPE_ADDRESS, TYPE_IPV6_ADDRESS, TYPE_MARK, TYPE_PORT, TYPE_PROTOCOL,
    link_name, netmask,
};
pub use input::{InputRules, Packet};
pub use ruleset::{Chain, ChainName, Direction, Family, LinkMatch, Rule, Ruleset, Verdict, ruleset};
