//! A client of nftables: atomic transactions, the differences between a table and its desired contents, and
//! the ruleset of the host.
//!
//! It is written here because other crates bind a C library (`nftnl`), are licensed under the GPL (`rustables`), or run
//! the `nft` program (`nftables`). `netlink-packet-netfilter` 0.4 has the messages for tables, chains, rules and sets,
//! but only 6 of the 14 kinds of expressions used here. `ct`, `fib`, `masq`, `nat`, `numgen`, `reject`, `socket` and
//! `tproxy` would remain raw attributes, and the comparison and evaluation of rules would remain as well.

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
