//! Parser for the rules of `iptables-legacy`, which the kernel keeps apart from nftables and returns by
//! `getsockopt(2)`. They are only read: the kernel replaces a table as a whole, so a write could undo
//! concurrent changes of others.

use std::collections::BTreeMap;

use netlink::nft::{Chain, ChainName, Direction, Family, LinkMatch, Rule, Verdict};

use crate::FirewallDrop;
use crate::firewall::{Chains, DropPoint, find_drop_points};
use crate::table::FORWARD;

/// The table that filters packets.
pub const TABLE: &str = "filter";
/// The size of `ipt_getinfo`, which starts with the table's name.
pub const INFO_BYTES: usize = 84;
/// The offset of a rule's matches, or of its target if it has none.
const MATCHES: usize = 112;
const INVERTED_IN: u8 = 1;
const INVERTED_OUT: u8 = 2;
const IS_GOTO: u8 = 2;

/// Returns the size of a table's rules in bytes.
pub fn rules_bytes(info: &[u8; INFO_BYTES]) -> usize {
    number(info, 80).unwrap_or(0) as usize
}

/// Returns where packets from or to these bridges are dropped, with the command that accepts them.
pub fn diff(info: &[u8; INFO_BYTES], rules: &[u8], links: &[String]) -> Vec<FirewallDrop> {
    find_drop_points(&chains(info, rules), links).iter().map(describe).collect()
}

fn describe(DropPoint { link, direction: way, .. }: &DropPoint) -> FirewallDrop {
    let (direction, flag) = match way {
        Direction::In => ("from", "-i"),
        Direction::Out => ("to", "-o"),
    };
    FirewallDrop {
        port: None,
        description: format!("forwarding {direction} {link} in the chain FORWARD of iptables-legacy"),
        command: format!("iptables-legacy -I FORWARD {flag} {link} -j ACCEPT"),
    }
}

/// Parses the FORWARD chain and all chains that rules jump to. Those are named by their offsets, as the
/// kernel does not store names.
fn chains(info: &[u8; INFO_BYTES], rules: &[u8]) -> Chains {
    let forward_offset = |list: usize| number(info, list + 4 * FORWARD.number as usize).unwrap_or(0) as usize;
    let (first, policy) = (forward_offset(36), forward_offset(56));
    let mut all: BTreeMap<usize, Entry> = BTreeMap::new();
    let mut offset = 0;
    while let Some(entry) = Entry::read(rules, offset) {
        let next = offset + entry.length;
        all.insert(offset, entry);
        offset = next;
    }
    let until = |end: usize| move |(at, entry): &(&usize, &Entry)| !entry.is_chain_start && **at < end;
    let rules_of = |start: usize, end: usize| -> Vec<Rule> {
        let entries = all.range(start..).take_while(until(end));
        entries.map(|(_, entry)| entry.rule.clone()).collect()
    };
    let name = |chain: String| ChainName { family: Family::Ipv4, table: TABLE.to_owned(), chain };
    let drops = all.get(&policy).is_some_and(|entry| entry.rule.verdict == Verdict::Drop);
    let forward = Chain {
        hook: Some(FORWARD.number),
        has_drop_policy: drops,
        rules: rules_of(first, policy),
        ..Chain::default()
    };
    let targets = all.values().filter_map(|entry| match &entry.rule.verdict {
        Verdict::Jump(chain) | Verdict::Goto(chain) => Some(chain),
        Verdict::Continue | Verdict::Accept | Verdict::Drop | Verdict::Return => None,
    });
    let others = targets.filter_map(|target| {
        let rules = rules_of(target.parse().ok()?, usize::MAX);
        Some((name(target.clone()), Chain { rules, ..Chain::default() }))
    });
    others.chain([(name("FORWARD".to_owned()), forward)]).collect()
}

/// A parsed `ipt_entry`.
struct Entry {
    rule: Rule,
    length: usize,
    /// `true` if the entry is not a rule but marks the start of a user-defined chain.
    is_chain_start: bool,
}

impl Entry {
    fn read(rules: &[u8], offset: usize) -> Option<Entry> {
        let rest = rules.get(offset..)?;
        let (target, length) = (short(rest, 88)?, short(rest, 90)?);
        let entry = rest.get(..length).filter(|entry| entry.len() >= MATCHES)?;
        let (flags, inverted) = (entry[82], entry[83]);
        let target_name = entry.get(target + 2..target + 31)?;
        let name = String::from_utf8_lossy(target_name).trim_end_matches('\0').to_owned();
        let verdict = match name.as_str() {
            // A rule without a target leads to the next one.
            "" if number(entry, target + 32)? as usize == offset + length => Verdict::Continue,
            "" => verdict(number(entry, target + 32)? as i32, flags & IS_GOTO != 0),
            "REJECT" => Verdict::Drop,
            _ => Verdict::Continue,
        };
        let is_known = |inverting: u8| inverted & !inverting == 0;
        let has_other_matches = entry[8..16].iter().chain(&entry[80..82]).any(|byte| *byte != 0)
            || target != MATCHES
            || flags & !IS_GOTO != 0
            || !is_known(INVERTED_IN | INVERTED_OUT);
        let links = [(Direction::In, 16, INVERTED_IN), (Direction::Out, 32, INVERTED_OUT)];
        let links = links.into_iter().filter_map(|(direction, name, inverting)| {
            let length = entry[name + 32..name + 48].iter().take_while(|mask| **mask != 0).count();
            let test = LinkMatch {
                direction,
                is_equal: inverted & inverting == 0,
                name: entry[name..name + length].to_vec(),
            };
            (length > 0).then_some(test)
        });
        let rule = Rule {
            handle: offset as u64,
            comment: String::new(),
            link_matches: links.collect(),
            has_other_matches,
            verdict,
            expressions: Vec::new(),
        };
        Some(Entry { rule, length, is_chain_start: name == "ERROR" })
    }
}

/// Parses a verdict, or the offset of the chain to continue in.
fn verdict(code: i32, is_goto: bool) -> Verdict {
    // The kernel stores verdicts as -verdict - 1, so that none is a valid offset.
    const DROP: i32 = -1;
    const ACCEPT: i32 = -2;
    const RETURN: i32 = -5;
    match code {
        0.. if is_goto => Verdict::Goto(code.to_string()),
        0.. => Verdict::Jump(code.to_string()),
        RETURN => Verdict::Return,
        ACCEPT => Verdict::Accept,
        DROP => Verdict::Drop,
        _ => Verdict::Continue,
    }
}

fn number(bytes: &[u8], offset: usize) -> Option<u32> {
    Some(u32::from_ne_bytes(bytes.get(offset..offset + 4)?.try_into().ok()?))
}

fn short(bytes: &[u8], offset: usize) -> Option<usize> {
    Some(u16::from_ne_bytes(bytes.get(offset..offset + 2)?.try_into().ok()?).into())
}
