//! The chains of all tables that filter IP packets, including those of other programs. Rules are parsed as far as
//! their outcome depends on the input and output interface.

use std::collections::{BTreeMap, BTreeSet};

use super::contents::{attribute, big_endian, generation};
use super::encoder::{
    COMMENT_TYPE, NFPROTO_BRIDGE, NFPROTO_INET, NFPROTO_IPV4, NFPROTO_IPV6, NFPROTO_NETDEV, NFT_GOTO,
    NFT_JUMP, NFT_RETURN, Request, Transaction,
};
use crate::reader::{Attributes, text};
use crate::writer::AttributeWriter;
use crate::{Error, Socket};

const NLM_F_REQUEST: u16 = 0x1;
const NLM_F_DUMP: u16 = 0x300;
pub(super) const TABLE_NAME: u16 = 1;
/// The maximum number of dumps until one sees an unchanged ruleset.
const ATTEMPTS: usize = 3;

/// The address family of a table.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Family {
    /// IPv4 only.
    Ipv4,
    /// IPv6 only.
    Ipv6,
    /// IPv4 and IPv6.
    Inet,
    /// The frames that bridges forward.
    Bridge,
    /// The frames of one link.
    Netdev,
}

impl Family {
    pub(super) const fn number(self) -> u8 {
        match self {
            Family::Ipv4 => NFPROTO_IPV4,
            Family::Ipv6 => NFPROTO_IPV6,
            Family::Inet => NFPROTO_INET,
            Family::Bridge => NFPROTO_BRIDGE,
            Family::Netdev => NFPROTO_NETDEV,
        }
    }

    fn of(payload: &[u8]) -> Option<Family> {
        [Family::Ipv4, Family::Ipv6, Family::Inet]
            .into_iter()
            .find(|family| payload.first() == Some(&family.number()))
    }

    /// Returns the keyword of the `nft` command.
    pub const fn as_str(self) -> &'static str {
        match self {
            Family::Ipv4 => "ip",
            Family::Ipv6 => "ip6",
            Family::Inet => "inet",
            Family::Bridge => "bridge",
            Family::Netdev => "netdev",
        }
    }
}

/// The full name of a chain.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct ChainName {
    pub family: Family,
    pub table: String,
    pub chain: String,
}

/// A chain of any table.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Chain {
    /// The hook number of a base chain; `None` for other chains.
    pub hook: Option<u32>,
    /// `true` if the policy of a base chain is `drop`.
    pub has_drop_policy: bool,
    /// The number of rules and verdict maps that jump to it.
    pub references: u32,
    /// Its rules, in their order.
    pub rules: Vec<Rule>,
}

/// A rule, as far as it matches on interfaces.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rule {
    /// The kernel's id of the rule, unique in its table.
    pub handle: u64,
    pub comment: String,
    /// The matches on interface names.
    pub link_matches: Vec<LinkMatch>,
    /// `true` if the rule also matches on anything else.
    pub has_other_matches: bool,
    /// The verdict for packets that match.
    pub verdict: Verdict,
    /// The encoded expressions, for [`InputRules`](super::InputRules).
    pub expressions: Vec<u8>,
}

/// The interface of a packet that a match compares.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Direction {
    /// The input interface.
    In,
    /// The output interface.
    Out,
}

/// A match on an interface name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LinkMatch {
    pub direction: Direction,
    /// `false` for `!=`.
    pub is_equal: bool,
    /// The prefix of the name; a trailing zero byte makes it an exact match.
    pub name: Vec<u8>,
}

/// The verdict of a rule.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Verdict {
    /// Continues with the next rule.
    Continue,
    Accept,
    /// Drops or rejects the packet.
    Drop,
    /// Continues in another chain, then with the next rule.
    Jump(String),
    /// Continues in another chain without returning.
    Goto(String),
    /// Returns to the calling chain.
    Return,
}

/// All chains by name, and the generation ID of the ruleset.
pub type Ruleset = (BTreeMap<ChainName, Chain>, u32);

/// Lists the chains of all active tables that have a base chain at the hook; returns `None` if the ruleset still
/// has the `known_generation` generation ID.
///
/// Also returns `None` if the ruleset keeps changing during the dump; the next call retries.
pub fn ruleset(socket: &Socket, hook: u32, known_generation: Option<u32>) -> Result<Option<Ruleset>, Error> {
    let mut current = generation(socket)?;
    if known_generation == Some(current) {
        return Ok(None);
    }
    for _ in 0..ATTEMPTS {
        let result = list_chains(socket, hook);
        let after = generation(socket)?;
        if after == current {
            return Ok(Some((result?, current)));
        }
        current = after;
    }
    Ok(None)
}

fn list_chains(socket: &Socket, hook: u32) -> Result<BTreeMap<ChainName, Chain>, Error> {
    const NFTA_CHAIN_NAME: u16 = 3;
    const NFTA_TABLE_FLAGS: u16 = 2;
    const NFT_TABLE_F_DORMANT: u32 = 1;
    let (mut chains, mut dormant) = (BTreeMap::new(), BTreeSet::new());
    let everything = |_: &mut AttributeWriter<'_>| {};
    for family in [Family::Ipv4, Family::Ipv6, Family::Inet] {
        list(socket, Request::AddTable, family, everything, |payload| {
            let flags = attribute(payload, NFTA_TABLE_FLAGS).and_then(big_endian).unwrap_or(0);
            if flags & NFT_TABLE_F_DORMANT != 0 {
                dormant.extend(attribute(payload, TABLE_NAME).map(|table| (family, text(table))));
            }
        })?;
        list(socket, Request::AddChain, family, everything, |payload| {
            chains.extend(name(payload, NFTA_CHAIN_NAME).map(|name| (name, chain(payload))));
        })?;
    }
    let has_hook = |chain: &Chain| chain.hook == Some(hook);
    let tables: BTreeSet<_> = chains
        .iter()
        .filter(|(_, chain)| has_hook(chain))
        .map(|(name, _): (&ChainName, _)| (name.family, name.table.clone()))
        .filter(|table| !dormant.contains(table))
        .collect();
    chains.retain(|name, _| {
        tables.iter().any(|(family, table)| (*family, table) == (name.family, &name.table))
    });
    for (family, table) in &tables {
        const NFTA_RULE_CHAIN: u16 = 2;
        let of_table = |attributes: &mut AttributeWriter<'_>| attributes.text(TABLE_NAME, table);
        list(socket, Request::AddRule, *family, of_table, |payload| {
            let chain = name(payload, NFTA_RULE_CHAIN).and_then(|name| chains.get_mut(&name));
            if let Some(chain) = chain {
                // The kernel counts the chain's own rules too.
                chain.references = chain.references.saturating_sub(1);
                chain.rules.push(rule(payload));
            }
        })?;
    }
    Ok(chains)
}

/// Lists the objects that a request adds; `select` writes the attributes by which they are selected.
pub(super) fn list(
    socket: &Socket,
    request: Request,
    family: Family,
    select: impl FnOnce(&mut AttributeWriter<'_>),
    mut entry: impl FnMut(&[u8]),
) -> Result<(), Error> {
    let question = |number| {
        let flags = NLM_F_REQUEST | NLM_F_DUMP;
        Transaction::question(family.number(), request.listing(), flags, number, select)
    };
    match socket.list(question, |_, payload| entry(payload)) {
        // The table was removed during the dump.
        Err(error) if error.raw_os_error() == Some(libc::ENOENT) => Ok(()),
        result => result.map_err(Error::during("list the nftables chains of this host")),
    }
}

fn name(payload: &[u8], chain: u16) -> Option<ChainName> {
    let string_attribute = |kind| attribute(payload, kind).map(text);
    Some(ChainName {
        family: Family::of(payload)?,
        table: string_attribute(TABLE_NAME)?,
        chain: string_attribute(chain)?,
    })
}

fn chain(payload: &[u8]) -> Chain {
    const NFTA_CHAIN_HOOK: u16 = 4;
    const NFTA_CHAIN_POLICY: u16 = 5;
    const NFTA_CHAIN_USE: u16 = 6;
    const NFTA_HOOK_HOOKNUM: u16 = 1;
    let hook = attribute(payload, NFTA_CHAIN_HOOK).and_then(|hook| field(hook, NFTA_HOOK_HOOKNUM));
    let policy = attribute(payload, NFTA_CHAIN_POLICY).and_then(big_endian);
    Chain {
        hook: hook.and_then(big_endian),
        has_drop_policy: policy == Some(libc::NF_DROP as u32),
        references: attribute(payload, NFTA_CHAIN_USE).and_then(big_endian).unwrap_or(0),
        rules: Vec::new(),
    }
}

fn rule(payload: &[u8]) -> Rule {
    const NFTA_RULE_HANDLE: u16 = 3;
    const NFTA_RULE_EXPRESSIONS: u16 = 4;
    const NFTA_RULE_USERDATA: u16 = 7;
    const NFTA_EXPR_NAME: u16 = 1;
    const NFTA_EXPR_DATA: u16 = 2;
    let handle = attribute(payload, NFTA_RULE_HANDLE).and_then(|handle| handle.try_into().ok());
    let expressions = attribute(payload, NFTA_RULE_EXPRESSIONS).unwrap_or_default();
    let mut rule = Rule {
        handle: handle.map_or(0, u64::from_be_bytes),
        comment: attribute(payload, NFTA_RULE_USERDATA).map(comment).unwrap_or_default(),
        link_matches: Vec::new(),
        has_other_matches: false,
        verdict: Verdict::Continue,
        expressions: expressions.to_vec(),
    };
    let mut loaded = BTreeMap::new();
    for (_, expression) in Attributes::after(0, expressions) {
        let name = field(expression, NFTA_EXPR_NAME).map(text).unwrap_or_default();
        let data = field(expression, NFTA_EXPR_DATA).unwrap_or_default();
        rule.take(&name, data, &mut loaded);
    }
    rule
}

/// Returns the comment in a rule's userdata, which is a list of type, length and value.
fn comment(userdata: &[u8]) -> String {
    let mut rest = userdata;
    while let [kind, length, after @ ..] = rest {
        let (part, next) = after.split_at(usize::from(*length).min(after.len()));
        if *kind == COMMENT_TYPE {
            return text(part);
        }
        rest = next;
    }
    String::new()
}

impl Rule {
    /// Adds one expression of the rule; `loaded` holds the registers that contain interface names.
    fn take(&mut self, name: &str, data: &[u8], loaded: &mut BTreeMap<u32, Direction>) {
        let number = |kind| field(data, kind).and_then(big_endian);
        match name {
            "meta" => {
                const IIFNAME: u32 = 6;
                const OIFNAME: u32 = 7;
                let Some(register) = number(1) else { return };
                match number(2) {
                    Some(IIFNAME) => loaded.insert(register, Direction::In),
                    Some(OIFNAME) => loaded.insert(register, Direction::Out),
                    Some(_) | None => loaded.remove(&register),
                };
            }
            "cmp" => match link_test(data, loaded) {
                Some(test) => self.link_matches.push(test),
                None => self.has_other_matches = true,
            },
            "immediate" => self.verdict = verdict(data).unwrap_or(Verdict::Continue),
            "reject" => self.verdict = Verdict::Drop,
            // Extensions of iptables without an nftables expression.
            "target" if field(data, 1).map(text).as_deref() == Some("REJECT") => self.verdict = Verdict::Drop,
            "target" => {}
            "counter" | "log" => {}
            _ => self.has_other_matches = true,
        }
    }
}

fn link_test(data: &[u8], loaded: &BTreeMap<u32, Direction>) -> Option<LinkMatch> {
    const NFT_CMP_EQ: u32 = 0;
    const NFT_CMP_NEQ: u32 = 1;
    const NFTA_DATA_VALUE: u16 = 1;
    let number = |kind| field(data, kind).and_then(big_endian);
    let is_equal = match number(2)? {
        NFT_CMP_EQ => true,
        NFT_CMP_NEQ => false,
        _ => return None,
    };
    let name = field(field(data, 3)?, NFTA_DATA_VALUE)?.to_vec();
    Some(LinkMatch { direction: *loaded.get(&number(1)?)?, is_equal, name })
}

/// Parses the verdict of an immediate expression, or of an element of a verdict map, which has the same layout.
pub(super) fn verdict(data: &[u8]) -> Option<Verdict> {
    const NFTA_IMMEDIATE_DATA: u16 = 2;
    const NFTA_DATA_VERDICT: u16 = 2;
    let verdict = field(field(data, NFTA_IMMEDIATE_DATA)?, NFTA_DATA_VERDICT)?;
    let chain = || field(verdict, 2).map(text).unwrap_or_default();
    Some(match big_endian(field(verdict, 1)?)? as i32 {
        libc::NF_ACCEPT => Verdict::Accept,
        libc::NF_DROP => Verdict::Drop,
        NFT_JUMP => Verdict::Jump(chain()),
        NFT_GOTO => Verdict::Goto(chain()),
        NFT_RETURN => Verdict::Return,
        _ => Verdict::Continue,
    })
}

pub(super) fn field(bytes: &[u8], expected_kind: u16) -> Option<&[u8]> {
    Attributes::after(0, bytes).find(|(kind, _)| *kind == expected_kind).map(|(_, value)| value)
}
