//! The rules for packets to this host itself, and whether they drop a packet of which only a few properties are
//! known. A packet counts as dropped only if that is certain.

use std::collections::BTreeMap;

use super::contents::{attribute, big_endian, generation};
use super::encoder::{NFPROTO_IPV4, Request};
use super::expression::link_name;
use super::ruleset::{Chain, ChainName, Family, Rule, TABLE_NAME, Verdict, field, list, ruleset, verdict};
use crate::reader::{Attributes, text, u16_at};
use crate::writer::AttributeWriter;
use crate::{Error, Socket};

/// The hook `NF_INET_LOCAL_IN`.
const INPUT: u32 = 1;
const NFTA_DATA_VALUE: u16 = 1;
/// The conntrack state bit of packets that open a connection.
const CT_STATE_NEW: u32 = 1 << 3;

/// An IPv4 packet that opens a connection to a port of this host. Nothing else is known of it.
#[derive(Debug, Clone, Copy)]
pub struct Packet<'a> {
    /// The name of the input interface.
    pub link: &'a str,
    /// The index of the input interface.
    pub link_index: u32,
    /// The IP protocol number.
    pub protocol: u8,
    pub port: u16,
}

/// The rules of all tables for packets to this host itself.
#[derive(Debug)]
pub struct InputRules {
    /// The generation ID of the ruleset.
    generation: u32,
    chains: BTreeMap<ChainName, Chain>,
    /// The sets by family, table and name.
    sets: BTreeMap<(Family, String, String), Set>,
}

/// A set or map.
#[derive(Debug)]
struct Set {
    key_bytes: usize,
    /// An element starts or ends an interval of keys.
    is_interval: bool,
    elements: Vec<SetElement>,
}

#[derive(Debug)]
struct SetElement {
    /// `None` for the element that all other keys have.
    key: Option<Vec<u8>>,
    ends_interval: bool,
    /// The verdict; `None` if the set is not a verdict map.
    verdict: Option<Verdict>,
}

/// The bytes in a register. Those that are not known are `None` or missing.
type Value = Vec<Option<u8>>;

/// Whether a condition holds for a packet.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum MatchResult {
    No,
    Unknown,
    Yes,
}

/// The possible outcomes of a chain beside a drop.
#[derive(Debug, Clone, Copy, Default)]
struct Outcomes {
    accepts: bool,
    /// No rule decides, so that the calling chain or the policy does.
    returns: bool,
}

impl InputRules {
    /// Lists the rules; returns `None` if they are those of `known`, or keep changing meanwhile.
    pub fn list(socket: &Socket, known: Option<&InputRules>) -> Result<Option<InputRules>, Error> {
        let Some((mut chains, listed)) = ruleset(socket, INPUT, known.map(|rules| rules.generation))? else {
            return Ok(None);
        };
        chains.retain(|name, _| name.family != Family::Ipv6);
        let mut rules = InputRules { generation: listed, chains, sets: BTreeMap::new() };
        let mut tables: Vec<_> = rules.chains.keys().map(|name| (name.family, name.table.clone())).collect();
        tables.dedup();
        for (family, table) in tables {
            rules.list_sets(socket, family, &table)?;
        }
        Ok((generation(socket)? == listed).then_some(rules))
    }

    fn list_sets(&mut self, socket: &Socket, family: Family, table: &str) -> Result<(), Error> {
        const NFTA_SET_NAME: u16 = 2;
        const NFTA_SET_FLAGS: u16 = 3;
        const NFTA_SET_KEY_LEN: u16 = 5;
        const NFT_SET_INTERVAL: u32 = 4;
        const NFTA_SET_ELEM_LIST_SET: u16 = 2;
        const NFTA_SET_ELEM_LIST_ELEMENTS: u16 = 3;
        let mut sets = BTreeMap::new();
        let of_table = |attributes: &mut AttributeWriter<'_>| attributes.text(TABLE_NAME, table);
        list(socket, Request::AddSet, family, of_table, |payload| {
            let number = |kind| attribute(payload, kind).and_then(big_endian).unwrap_or(0);
            let set = Set {
                key_bytes: number(NFTA_SET_KEY_LEN) as usize,
                is_interval: number(NFTA_SET_FLAGS) & NFT_SET_INTERVAL != 0,
                elements: Vec::new(),
            };
            sets.extend(attribute(payload, NFTA_SET_NAME).map(|name| (text(name), set)));
        })?;
        for (name, mut set) in sets {
            let of_set = |attributes: &mut AttributeWriter<'_>| {
                attributes.text(TABLE_NAME, table);
                attributes.text(NFTA_SET_ELEM_LIST_SET, &name);
            };
            list(socket, Request::AddElements, family, of_set, |payload| {
                let elements = attribute(payload, NFTA_SET_ELEM_LIST_ELEMENTS).unwrap_or_default();
                set.elements.extend(Attributes::after(0, elements).map(|(_, each)| SetElement::read(each)));
            })?;
            self.sets.insert((family, table.to_owned(), name), set);
        }
        Ok(())
    }

    /// Returns a base chain that certainly drops the packet, if there is one.
    pub fn find_drop(&self, packet: &Packet<'_>) -> Option<&ChainName> {
        let mut base_chains = self.chains.iter().filter(|(_, chain)| chain.hook == Some(INPUT));
        let drops = |(name, chain): &(&ChainName, &Chain)| {
            let Outcomes { accepts, returns } = self.outcomes(packet, name, &mut BTreeMap::new());
            !accepts && (chain.has_drop_policy || !returns)
        };
        base_chains.find(drops).map(|(name, _)| name)
    }

    /// Returns `true` if any table has a chain of this name.
    pub fn has_chain(&self, chain: &str) -> bool {
        self.chains.keys().any(|name| name.chain == chain)
    }

    /// Returns the possible outcomes of a chain. Each chain is evaluated once, however many rules jump to it.
    fn outcomes(
        &self,
        packet: &Packet<'_>,
        name: &ChainName,
        known: &mut BTreeMap<ChainName, Outcomes>,
    ) -> Outcomes {
        if let Some(outcomes) = known.get(name) {
            return *outcomes;
        }
        let mut outcomes = Outcomes::default();
        for rule in self.chains.get(name).map_or(&[][..], |chain| &chain.rules) {
            let (applies, verdict) = self.evaluate(packet, name, rule);
            if applies == MatchResult::No {
                continue;
            }
            let mut follow = |chain| {
                let next = ChainName { chain, ..name.clone() };
                self.outcomes(packet, &next, known)
            };
            let goes_on = match verdict {
                Verdict::Continue => true,
                Verdict::Drop => false,
                Verdict::Accept => {
                    outcomes.accepts = true;
                    false
                }
                Verdict::Return => {
                    outcomes.returns = true;
                    false
                }
                Verdict::Jump(chain) => {
                    let inner = follow(chain);
                    outcomes.accepts |= inner.accepts;
                    inner.returns
                }
                Verdict::Goto(chain) => {
                    let inner = follow(chain);
                    outcomes.accepts |= inner.accepts;
                    outcomes.returns |= inner.returns;
                    false
                }
            };
            if applies == MatchResult::Yes && !goes_on {
                known.insert(name.clone(), outcomes);
                return outcomes;
            }
        }
        outcomes.returns = true;
        known.insert(name.clone(), outcomes);
        outcomes
    }

    /// Returns whether a rule applies to the packet, and its verdict.
    fn evaluate(&self, packet: &Packet<'_>, chain: &ChainName, rule: &Rule) -> (MatchResult, Verdict) {
        const NFTA_EXPR_NAME: u16 = 1;
        const NFTA_EXPR_DATA: u16 = 2;
        const NFT_REG_VERDICT: u32 = 0;
        let (mut applies, mut decision) = (MatchResult::Yes, Verdict::Continue);
        let mut registers: BTreeMap<u32, Value> = BTreeMap::new();
        for (_, expression) in Attributes::after(0, &rule.expressions) {
            let name = field(expression, NFTA_EXPR_NAME).map(text).unwrap_or_default();
            let data = field(expression, NFTA_EXPR_DATA).unwrap_or_default();
            let number = |kind| field(data, kind).and_then(big_endian);
            let value = |kind| {
                number(kind).and_then(|register| registers.get(&register)).cloned().unwrap_or_default()
            };
            let (holds, verdict) = match name.as_str() {
                "meta" | "ct" | "payload" => {
                    registers.extend(number(1).map(|register| (register, packet.load(&name, data))));
                    (MatchResult::Yes, None)
                }
                "bitwise" => {
                    let result = mask(&value(1), data);
                    registers.extend(number(2).map(|register| (register, result)));
                    (MatchResult::Yes, None)
                }
                "cmp" => (compare(&value(1), data), None),
                "range" => (is_in_range(&value(1), data), None),
                "lookup" if number(3).unwrap_or(NFT_REG_VERDICT) == NFT_REG_VERDICT => {
                    let set = field(data, 1).map(text).unwrap_or_default();
                    let set = self.sets.get(&(chain.family, chain.table.clone(), set));
                    look_up(set, &value(2), data)
                }
                "immediate" if verdict(data).is_some() => (MatchResult::Yes, verdict(data)),
                "reject" => (MatchResult::Yes, Some(Verdict::Drop)),
                "target" => target(data),
                // Another program decides.
                "queue" | "synproxy" | "tproxy" | "fwd" => (MatchResult::Unknown, Some(Verdict::Accept)),
                "match" => (packet.matches(data), None),
                "counter" | "log" => (MatchResult::Yes, None),
                _ => {
                    // It may have changed any register.
                    registers.clear();
                    (MatchResult::Unknown, None)
                }
            };
            applies = applies.min(holds);
            decision = verdict.unwrap_or(decision);
            if applies == MatchResult::No {
                break;
            }
        }
        (applies, decision)
    }
}

/// Evaluates the lookup of a key in a set or verdict map.
fn look_up(set: Option<&Set>, key: &[Option<u8>], data: &[u8]) -> (MatchResult, Option<Verdict>) {
    const NFTA_LOOKUP_DREG: u16 = 3;
    const NFTA_LOOKUP_FLAGS: u16 = 5;
    const NFT_LOOKUP_F_INV: u32 = 1;
    let has_verdicts = field(data, NFTA_LOOKUP_DREG).is_some();
    let flags = field(data, NFTA_LOOKUP_FLAGS).and_then(big_endian).unwrap_or(0);
    match set.and_then(|set| set.find(key)) {
        // Any verdict of the map is possible.
        None => (MatchResult::Unknown, has_verdicts.then_some(Verdict::Accept)),
        Some(Some(element)) if has_verdicts => (MatchResult::Yes, element.verdict.clone()),
        Some(found) => (MatchResult::of(found.is_some()).inverted_if(flags & NFT_LOOKUP_F_INV != 0), None),
    }
}

/// Evaluates a target extension of iptables. Those that are not known may accept.
fn target(data: &[u8]) -> (MatchResult, Option<Verdict>) {
    const NFTA_TARGET_NAME: u16 = 1;
    match field(data, NFTA_TARGET_NAME).map(text).as_deref() {
        Some("REJECT") => (MatchResult::Yes, Some(Verdict::Drop)),
        Some("LOG") => (MatchResult::Yes, None),
        Some(_) | None => (MatchResult::Unknown, Some(Verdict::Accept)),
    }
}

impl MatchResult {
    fn of(holds: bool) -> MatchResult {
        if holds { MatchResult::Yes } else { MatchResult::No }
    }

    fn inverted_if(self, is_inverted: bool) -> MatchResult {
        match self {
            MatchResult::Yes if is_inverted => MatchResult::No,
            MatchResult::No if is_inverted => MatchResult::Yes,
            MatchResult::Yes | MatchResult::No | MatchResult::Unknown => self,
        }
    }
}

impl Packet<'_> {
    /// Returns what an expression loads into its register.
    fn load(&self, name: &str, data: &[u8]) -> Value {
        const NFT_META_PROTOCOL: u32 = 1;
        const NFT_META_IIF: u32 = 4;
        const NFT_META_IIFNAME: u32 = 6;
        const NFT_META_NFPROTO: u32 = 15;
        const NFT_META_L4PROTO: u32 = 16;
        const NFT_CT_STATE: u32 = 0;
        const NFT_CT_STATUS: u32 = 2;
        const NETWORK_HEADER: u32 = 1;
        const TRANSPORT_HEADER: u32 = 2;
        const ETHERTYPE_IPV4: u16 = 0x0800;
        /// More than any rule loads.
        const HEADER_BYTES: usize = 64;
        let number = |kind| field(data, kind).and_then(big_endian);
        let known = |bytes: &[u8]| bytes.iter().copied().map(Some).collect();
        match (name, number(2)) {
            ("meta", Some(NFT_META_PROTOCOL)) => known(&ETHERTYPE_IPV4.to_be_bytes()),
            ("meta", Some(NFT_META_IIF)) => known(&self.link_index.to_ne_bytes()),
            ("meta", Some(NFT_META_IIFNAME)) => known(&link_name(self.link)),
            ("meta", Some(NFT_META_NFPROTO)) => known(&[NFPROTO_IPV4]),
            ("meta", Some(NFT_META_L4PROTO)) => known(&[self.protocol]),
            ("ct", Some(NFT_CT_STATE)) => known(&CT_STATE_NEW.to_ne_bytes()),
            // No address was translated.
            ("ct", Some(NFT_CT_STATUS)) => known(&[0; 4]),
            ("payload", Some(header)) => {
                let mut bytes = [None; HEADER_BYTES];
                match header {
                    NETWORK_HEADER => bytes[9] = Some(self.protocol),
                    TRANSPORT_HEADER => bytes[2..4].copy_from_slice(&self.port.to_be_bytes().map(Some)),
                    _ => {}
                }
                let start = number(3).unwrap_or(u32::MAX) as usize;
                let end = start.saturating_add(number(4).unwrap_or(0) as usize);
                bytes.get(start..end).unwrap_or_default().to_vec()
            }
            _ => Vec::new(),
        }
    }

    /// Evaluates a match extension of iptables, as far as common rules need it.
    fn matches(&self, data: &[u8]) -> MatchResult {
        const NFTA_MATCH_NAME: u16 = 1;
        const NFTA_MATCH_REV: u16 = 2;
        const NFTA_MATCH_INFO: u16 = 3;
        let info = field(data, NFTA_MATCH_INFO).unwrap_or_default();
        let number = |offset| u16_at(info, offset);
        match field(data, NFTA_MATCH_NAME).map(text).as_deref() {
            Some("comment") => MatchResult::Yes,
            // `xt_conntrack_mtinfo3`: only the state is compared, and not inverted.
            Some("conntrack") if field(data, NFTA_MATCH_REV).and_then(big_endian) == Some(3) => {
                match (number(146), number(148), number(150)) {
                    (Some(1), Some(0), Some(states)) => {
                        MatchResult::of(u32::from(states) & CT_STATE_NEW != 0)
                    }
                    _ => MatchResult::Unknown,
                }
            }
            // `xt_tcp` and `xt_udp`: ranges of source and destination ports, and which are inverted.
            Some(protocol @ ("tcp" | "udp")) => {
                let inverted = info.get(if protocol == "tcp" { 11 } else { 8 });
                match (number(4), number(6), inverted) {
                    (Some(first), Some(last), Some(0)) if !(first..=last).contains(&self.port) => {
                        MatchResult::No
                    }
                    _ => MatchResult::Unknown,
                }
            }
            _ => MatchResult::Unknown,
        }
    }
}

/// Returns the data that an expression compares with.
fn constant(data: &[u8], kind: u16) -> &[u8] {
    field(data, kind).and_then(|data| field(data, NFTA_DATA_VALUE)).unwrap_or_default()
}

/// Returns the first bytes of a value, if all of them are known.
fn known_bytes(value: &[Option<u8>], length: usize) -> Option<Vec<u8>> {
    value.get(..length)?.iter().copied().collect()
}

/// Evaluates a bitwise expression: `value & mask ^ xor`.
fn mask(value: &[Option<u8>], data: &[u8]) -> Value {
    let (mask, xor) = (constant(data, 4), constant(data, 5));
    let is_shift = field(data, 6).and_then(big_endian).unwrap_or(0) != 0;
    if is_shift || mask.len() != xor.len() {
        return Vec::new();
    }
    let byte = |(offset, (mask, xor)): (usize, (&u8, &u8))| match value.get(offset).copied().flatten() {
        Some(byte) => Some(byte & mask ^ xor),
        None => (*mask == 0).then_some(*xor),
    };
    mask.iter().zip(xor).enumerate().map(byte).collect()
}

fn compare(value: &[Option<u8>], data: &[u8]) -> MatchResult {
    let expected = constant(data, 3);
    let bytes = expected.iter().enumerate().map(|(offset, byte)| {
        let known = value.get(offset).copied().flatten();
        known.map_or(MatchResult::Unknown, |known| MatchResult::of(known == *byte))
    });
    let is_equal = bytes.min().unwrap_or(MatchResult::Unknown);
    let order = known_bytes(value, expected.len()).map(|known| known.as_slice().cmp(expected));
    let ordered = |holds: fn(std::cmp::Ordering) -> bool| {
        order.map_or(MatchResult::Unknown, |order| MatchResult::of(holds(order)))
    };
    match field(data, 2).and_then(big_endian) {
        Some(0) => is_equal,
        Some(1) => is_equal.inverted_if(true),
        Some(2) => ordered(std::cmp::Ordering::is_lt),
        Some(3) => ordered(std::cmp::Ordering::is_le),
        Some(4) => ordered(std::cmp::Ordering::is_gt),
        Some(5) => ordered(std::cmp::Ordering::is_ge),
        Some(_) | None => MatchResult::Unknown,
    }
}

fn is_in_range(value: &[Option<u8>], data: &[u8]) -> MatchResult {
    let (first, last) = (constant(data, 3), constant(data, 4));
    let is_inverted = field(data, 2).and_then(big_endian) == Some(1);
    known_bytes(value, first.len()).map_or(MatchResult::Unknown, |known| {
        MatchResult::of((first..=last).contains(&known.as_slice())).inverted_if(is_inverted)
    })
}

impl Set {
    /// Returns the element with a key, if any; `None` if the key is not known.
    fn find(&self, value: &[Option<u8>]) -> Option<Option<&SetElement>> {
        // The value of a concatenated key is in several registers, and never known as a whole.
        let key = known_bytes(value, self.key_bytes)?;
        let found = if self.is_interval {
            let start = self.elements.iter().filter_map(|element| element.key.as_ref());
            let start = start.filter(|start| **start <= key).max();
            // Adjacent intervals end and start at the same key.
            let mut starting = self.elements.iter().filter(|element| element.key.as_ref() == start);
            start.and_then(|_| starting.find(|element| !element.ends_interval))
        } else {
            self.elements.iter().find(|element| element.key.as_ref() == Some(&key))
        };
        Some(found.or_else(|| self.elements.iter().find(|element| element.key.is_none())))
    }
}

impl SetElement {
    fn read(element: &[u8]) -> SetElement {
        const NFTA_SET_ELEM_KEY: u16 = 1;
        const NFTA_SET_ELEM_FLAGS: u16 = 3;
        const NFT_SET_ELEM_INTERVAL_END: u32 = 1;
        let key = field(element, NFTA_SET_ELEM_KEY).and_then(|key| field(key, NFTA_DATA_VALUE));
        let flags = field(element, NFTA_SET_ELEM_FLAGS).and_then(big_endian).unwrap_or(0);
        SetElement {
            key: key.map(<[u8]>::to_vec),
            ends_interval: flags & NFT_SET_ELEM_INTERVAL_END != 0,
            verdict: verdict(element),
        }
    }
}
