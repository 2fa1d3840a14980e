//! Encoder for nf_tables transactions: tables, chains, rules, maps and their elements.
//!
//! The kernel applies a transaction atomically.

use std::io;

use super::expression::Expression;
use super::ruleset::Family;
use crate::writer::AttributeWriter;
use crate::{Error, Socket};

const NLM_F_REQUEST: u16 = 0x1;
const NLM_F_ACK: u16 = 0x4;
const NLM_F_CREATE: u16 = 0x400;
const NLM_F_APPEND: u16 = 0x800;
const NFNL_MSG_BATCH_BEGIN: u16 = 16;
const NFNL_MSG_BATCH_END: u16 = 17;
const NFNL_SUBSYS_NFTABLES: u16 = 10;
pub(super) const NFPROTO_INET: u8 = 1;
pub(super) const NFPROTO_IPV4: u8 = 2;
pub(super) const NFPROTO_NETDEV: u8 = 5;
pub(super) const NFPROTO_BRIDGE: u8 = 7;
pub(super) const NFPROTO_IPV6: u8 = 10;
/// The verdict that continues in another chain and returns.
pub(super) const NFT_JUMP: i32 = -3;
/// The verdict that continues in another chain without returning.
pub(super) const NFT_GOTO: i32 = -4;
/// The verdict that returns to the calling chain.
pub(super) const NFT_RETURN: i32 = -5;
/// The type of a rule's userdata that holds a comment.
pub(super) const COMMENT_TYPE: u8 = 0;
const HEADER_BYTES: usize = 16;
/// The maximum number of elements per message: the length of an attribute is a 16-bit number, and this many
/// elements of any map in use stay well below its limit.
const ELEMENTS_PER_MESSAGE: usize = 500;

/// A message type of the nf_tables subsystem.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Request {
    AddTable = 0,
    RemoveTable = 2,
    AddChain = 3,
    RemoveChain = 5,
    AddRule = 6,
    RemoveRule = 8,
    AddSet = 9,
    AddElements = 12,
    RemoveElements = 14,
}

impl Request {
    const ALL: [Request; 9] = [
        Request::AddTable,
        Request::RemoveTable,
        Request::AddChain,
        Request::RemoveChain,
        Request::AddRule,
        Request::RemoveRule,
        Request::AddSet,
        Request::AddElements,
        Request::RemoveElements,
    ];

    /// Returns the request with this netlink message type.
    pub(super) fn of(kind: u16) -> Option<Request> {
        let is_request = |request: &Request| NFNL_SUBSYS_NFTABLES << 8 | *request as u16 == kind;
        Request::ALL.into_iter().find(is_request)
    }

    /// Returns the message type that lists the objects which the request adds.
    pub(super) fn listing(self) -> u16 {
        self as u16 + 1
    }
}

/// The netfilter hook of a base chain.
#[derive(Debug, Clone, Copy)]
pub struct Hook {
    /// The chain type, such as `nat`.
    pub kind: &'static str,
    /// The hook number (`NF_INET_*`, or `NF_BR_*` in the `bridge` family).
    pub number: u32,
    /// The priority among the chains of the hook; lower ones run first.
    pub priority: i32,
}

/// The hook for destination NAT of locally generated packets.
pub const OUTPUT: Hook = Hook { kind: "nat", number: 3, priority: -100 };

/// A set or map. The type numbers only tell user space how to print keys and values.
#[derive(Debug, Clone, Copy)]
pub struct Map {
    /// The name, unique in its table.
    pub name: &'static str,
    /// The id, unique in the transaction.
    pub id: u32,
    /// The nftables data type of the keys.
    pub key_type: u32,
    pub key_bytes: u32,
    /// The kind of data that the elements have.
    pub kind: MapKind,
}

/// The kind of data that the elements of a map have.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MapKind {
    /// A set: keys without data.
    Set,
    Map {
        /// The nftables data type of the values.
        kind: u32,
        bytes: u32,
    },
    /// A verdict map: a jump to a chain for each key.
    VerdictMap,
}

/// The data of an element.
enum Content<'e> {
    Nothing,
    Value(&'e [u8]),
    Jump(&'e str),
}

impl AttributeWriter<'_> {
    /// Appends a number; nf_tables uses network byte order.
    pub(super) fn number(&mut self, kind: u16, value: u32) {
        self.bytes(kind, &value.to_be_bytes());
    }

    /// Appends the chain and the expressions of a rule.
    fn rule(&mut self, chain: &str, expressions: &[Expression<'_>]) {
        const NFTA_RULE_CHAIN: u16 = 2;
        const NFTA_RULE_EXPRESSIONS: u16 = 4;
        const NFTA_LIST_ELEM: u16 = 1;
        self.text(NFTA_RULE_CHAIN, chain);
        self.nest(NFTA_RULE_EXPRESSIONS, |list| {
            for expression in expressions {
                list.nest(NFTA_LIST_ELEM, |element| expression.encode(element));
            }
        });
    }

    /// Appends a value as data of a rule or element.
    pub(super) fn value(&mut self, kind: u16, value: &[u8]) {
        const NFTA_DATA_VALUE: u16 = 1;
        self.nest(kind, |data| data.bytes(NFTA_DATA_VALUE, value));
    }

    /// Appends a verdict.
    pub(super) fn verdict(&mut self, code: i32, chain: Option<&str>) {
        const NFTA_DATA_VERDICT: u16 = 2;
        self.nest(NFTA_DATA_VERDICT, |verdict| {
            verdict.bytes(1, &code.to_be_bytes());
            if let Some(chain) = chain {
                verdict.text(2, chain);
            }
        });
    }
}

/// A transaction on one table, applied atomically.
pub struct Transaction {
    family: u8,
    table: String,
    buffer: Vec<u8>,
    requests: u32,
}

impl Transaction {
    /// Creates a transaction on a table of the `ip` family.
    pub fn new(table: &str) -> Transaction {
        Transaction::with_family(Family::Ipv4, table)
    }

    /// Creates a transaction on a table of any family.
    pub fn with_family(family: Family, table: &str) -> Transaction {
        let (family, table) = (family.number(), table.to_owned());
        let mut transaction = Transaction { family, table, buffer: Vec::with_capacity(4096), requests: 0 };
        transaction.mark(NFNL_MSG_BATCH_BEGIN);
        transaction
    }

    /// Adds the table if it does not exist.
    pub fn add_table(&mut self) {
        self.add_table_with(0);
    }

    /// Adds a table that only the committing socket can change, and that the kernel removes when that socket is closed.
    pub fn add_owned_table(&mut self) {
        const NFT_TABLE_F_OWNER: u32 = 2;
        self.add_table_with(NFT_TABLE_F_OWNER);
    }

    fn add_table_with(&mut self, flags: u32) {
        const NFTA_TABLE_FLAGS: u16 = 2;
        self.request(Request::AddTable, NLM_F_CREATE, |table| table.number(NFTA_TABLE_FLAGS, flags));
    }

    /// Removes the table with its contents; fails if it does not exist.
    pub fn remove_table(&mut self) {
        self.request(Request::RemoveTable, 0, |_| {});
    }

    /// Adds a chain; with a hook it is a base chain.
    pub fn add_chain(&mut self, name: &str, hook: Option<Hook>) {
        self.add_chain_on(name, hook, None);
    }

    /// Adds a base chain of the `netdev` family, which belongs to a link.
    pub fn add_link_chain(&mut self, name: &str, hook: Hook, link: &str) {
        self.add_chain_on(name, Some(hook), Some(link));
    }

    fn add_chain_on(&mut self, name: &str, hook: Option<Hook>, link: Option<&str>) {
        const NFTA_CHAIN_NAME: u16 = 3;
        const NFTA_CHAIN_HOOK: u16 = 4;
        const NFTA_CHAIN_POLICY: u16 = 5;
        const NFTA_CHAIN_TYPE: u16 = 7;
        self.request(Request::AddChain, NLM_F_CREATE, |chain| {
            chain.text(NFTA_CHAIN_NAME, name);
            if let Some(hook) = hook {
                chain.nest(NFTA_CHAIN_HOOK, |attributes| {
                    attributes.number(1, hook.number);
                    attributes.bytes(2, &hook.priority.to_be_bytes());
                    link.into_iter().for_each(|link| attributes.text(3, link));
                });
                chain.number(NFTA_CHAIN_POLICY, libc::NF_ACCEPT as u32);
                chain.text(NFTA_CHAIN_TYPE, hook.kind);
            }
        });
    }

    /// Appends a rule to a chain.
    pub fn add_rule(&mut self, chain: &str, expressions: &[Expression<'_>]) {
        self.request(Request::AddRule, NLM_F_CREATE | NLM_F_APPEND, |rule| rule.rule(chain, expressions));
    }

    /// Inserts a rule before the one with this handle, or appends it. `nft list` and `iptables` show the
    /// comment.
    pub fn insert_rule(
        &mut self,
        chain: &str,
        before: Option<u64>,
        comment: &str,
        expressions: &[Expression<'_>],
    ) {
        const NFTA_RULE_POSITION: u16 = 6;
        const NFTA_RULE_USERDATA: u16 = 7;
        let append = if before.is_some() { 0 } else { NLM_F_APPEND };
        self.request(Request::AddRule, NLM_F_CREATE | append, |rule| {
            rule.rule(chain, expressions);
            if let Some(handle) = before {
                rule.bytes(NFTA_RULE_POSITION, &handle.to_be_bytes());
            }
            // A comment ends with a zero byte.
            let mut userdata = vec![COMMENT_TYPE, comment.len() as u8 + 1];
            userdata.extend(comment.bytes().chain([0]));
            rule.bytes(NFTA_RULE_USERDATA, &userdata);
        });
    }

    /// Removes the rule with this handle.
    pub fn remove_rule(&mut self, chain: &str, handle: u64) {
        const NFTA_RULE_CHAIN: u16 = 2;
        const NFTA_RULE_HANDLE: u16 = 3;
        self.request(Request::RemoveRule, 0, |rule| {
            rule.text(NFTA_RULE_CHAIN, chain);
            rule.bytes(NFTA_RULE_HANDLE, &handle.to_be_bytes());
        });
    }

    /// Removes a chain with its rules; nothing may refer to it.
    pub fn remove_chain(&mut self, name: &str) {
        const NFTA_CHAIN_NAME: u16 = 3;
        self.request(Request::RemoveChain, 0, |chain| chain.text(NFTA_CHAIN_NAME, name));
    }

    /// Adds a set or map.
    pub fn add_map(&mut self, map: &Map) {
        const NFT_SET_MAP: u32 = 0x8;
        const NFT_DATA_VERDICT: u32 = 0xffff_ff00;
        let value = match map.kind {
            MapKind::Set => None,
            MapKind::Map { kind, bytes } => Some((kind, bytes)),
            // The kernel knows the size of verdicts.
            MapKind::VerdictMap => Some((NFT_DATA_VERDICT, 0)),
        };
        self.request(Request::AddSet, NLM_F_CREATE, |set| {
            set.text(2, map.name);
            set.number(3, if value.is_some() { NFT_SET_MAP } else { 0 });
            set.number(4, map.key_type);
            set.number(5, map.key_bytes);
            if let Some((kind, bytes)) = value {
                set.number(6, kind);
                set.number(7, bytes);
            }
            set.number(10, map.id);
        });
    }

    /// Adds elements with values to a map.
    pub fn add_elements(&mut self, map: &Map, elements: &[(Vec<u8>, Vec<u8>)]) {
        for part in elements.chunks(ELEMENTS_PER_MESSAGE) {
            let part = part.iter().map(|(key, value)| (key.as_slice(), Content::Value(value)));
            self.elements(Request::AddElements, NLM_F_CREATE, map, part);
        }
    }

    /// Adds keys to a set.
    pub fn add_keys(&mut self, set: &Map, keys: &[Vec<u8>]) {
        for part in keys.chunks(ELEMENTS_PER_MESSAGE) {
            let part = part.iter().map(|key| (key.as_slice(), Content::Nothing));
            self.elements(Request::AddElements, NLM_F_CREATE, set, part);
        }
    }

    /// Adds elements with jumps to a verdict map.
    pub fn add_verdicts(&mut self, map: &Map, jumps: &[(Vec<u8>, String)]) {
        for part in jumps.chunks(ELEMENTS_PER_MESSAGE) {
            let part = part.iter().map(|(key, chain)| (key.as_slice(), Content::Jump(chain)));
            self.elements(Request::AddElements, NLM_F_CREATE, map, part);
        }
    }

    /// Removes the elements with these keys.
    pub fn remove_elements(&mut self, map: &Map, keys: &[Vec<u8>]) {
        for part in keys.chunks(ELEMENTS_PER_MESSAGE) {
            let part = part.iter().map(|key| (key.as_slice(), Content::Nothing));
            self.elements(Request::RemoveElements, 0, map, part);
        }
    }

    fn elements<'e>(
        &mut self,
        request: Request,
        flags: u16,
        map: &Map,
        elements: impl Iterator<Item = (&'e [u8], Content<'e>)>,
    ) {
        const NFTA_SET_ELEM_LIST_SET: u16 = 2;
        const NFTA_SET_ELEM_LIST_ELEMENTS: u16 = 3;
        const NFTA_LIST_ELEM: u16 = 1;
        const NFTA_SET_ELEM_KEY: u16 = 1;
        const NFTA_SET_ELEM_DATA: u16 = 2;
        self.request(request, flags, |message| {
            message.text(NFTA_SET_ELEM_LIST_SET, map.name);
            message.nest(NFTA_SET_ELEM_LIST_ELEMENTS, |list| {
                for (key, content) in elements {
                    list.nest(NFTA_LIST_ELEM, |element| {
                        element.value(NFTA_SET_ELEM_KEY, key);
                        match content {
                            Content::Nothing => {}
                            Content::Value(value) => element.value(NFTA_SET_ELEM_DATA, value),
                            Content::Jump(chain) => {
                                element.nest(NFTA_SET_ELEM_DATA, |data| data.verdict(NFT_JUMP, Some(chain)));
                            }
                        }
                    });
                }
            });
        });
    }

    /// Returns the name of the table.
    pub(super) fn table(&self) -> &str {
        &self.table
    }

    /// Returns the number of the table's address family.
    pub(super) fn family(&self) -> u8 {
        self.family
    }

    /// Returns the messages encoded so far.
    pub(super) fn messages(&self) -> &[u8] {
        &self.buffer
    }

    /// Encodes a query, which is not part of a transaction.
    pub(super) fn question(
        family: u8,
        kind: u16,
        flags: u16,
        sequence: u32,
        fill: impl FnOnce(&mut AttributeWriter<'_>),
    ) -> Vec<u8> {
        let mut question = Transaction { family, table: String::new(), buffer: Vec::new(), requests: 0 };
        let start = question.header(NFNL_SUBSYS_NFTABLES << 8 | kind, flags, family, 0);
        fill(&mut AttributeWriter { buffer: &mut question.buffer });
        question.finish(start);
        number(&mut question.buffer, sequence);
        question.buffer
    }

    /// Sends the transaction and waits for the kernel to apply or reject it.
    pub fn commit(mut self, socket: &Socket, action: &'static str) -> Result<(), Error> {
        self.mark(NFNL_MSG_BATCH_END);
        let requests = self.requests;
        // The batch markers have sequence numbers too, but are not acknowledged.
        let (mut open, mut failure) = (requests, None);
        let exchanged = socket.exchange(
            requests as usize + 2,
            |first| {
                number(&mut self.buffer, first);
                self.buffer
            },
            |_, error| {
                open = open.saturating_sub(1);
                failure = error;
                failure.is_some() || open == 0
            },
        );
        exchanged.map_err(Error::during(action))?;
        failure.map_or(Ok(()), |source: io::Error| Err(Error::during(action)(source)))
    }

    fn request(&mut self, request: Request, flags: u16, fill: impl FnOnce(&mut AttributeWriter<'_>)) {
        const NFTA_TABLE: u16 = 1;
        let kind = NFNL_SUBSYS_NFTABLES << 8 | request as u16;
        let start = self.header(kind, NLM_F_REQUEST | NLM_F_ACK | flags, self.family, 0);
        let mut attributes = AttributeWriter { buffer: &mut self.buffer };
        attributes.text(NFTA_TABLE, &self.table);
        fill(&mut attributes);
        self.finish(start);
        self.requests += 1;
    }

    fn mark(&mut self, kind: u16) {
        let start = self.header(kind, NLM_F_REQUEST, 0, NFNL_SUBSYS_NFTABLES);
        self.finish(start);
    }

    fn header(&mut self, kind: u16, flags: u16, family: u8, resource: u16) -> usize {
        let start = self.buffer.len();
        self.buffer.extend([0; 4]);
        self.buffer.extend(kind.to_ne_bytes());
        self.buffer.extend(flags.to_ne_bytes());
        self.buffer.extend([0; 8]);
        self.buffer.extend([family, 0]);
        self.buffer.extend(resource.to_be_bytes());
        start
    }

    fn finish(&mut self, start: usize) {
        let length = (self.buffer.len() - start) as u32;
        self.buffer[start..start + 4].copy_from_slice(&length.to_ne_bytes());
    }
}

/// Sets the sequence numbers of the messages in a buffer.
fn number(buffer: &mut [u8], first: u32) {
    let (mut offset, mut next) = (0, first);
    while offset + HEADER_BYTES <= buffer.len() {
        let length =
            u32::from_ne_bytes([buffer[offset], buffer[offset + 1], buffer[offset + 2], buffer[offset + 3]])
                as usize;
        buffer[offset + 8..offset + 12].copy_from_slice(&next.to_ne_bytes());
        next = next.wrapping_add(1);
        offset += length;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nested_attributes_carry_their_padded_length() {
        let mut buffer = Vec::new();

        AttributeWriter { buffer: &mut buffer }.nest(3, |attributes| {
            attributes.text(1, "ab");
            attributes.number(2, 7);
        });

        let expected = [
            &20u16.to_ne_bytes()[..],
            &0x8003u16.to_ne_bytes(),
            &7u16.to_ne_bytes(),
            &1u16.to_ne_bytes(),
            b"ab\0\0",
            &8u16.to_ne_bytes(),
            &2u16.to_ne_bytes(),
            &[0, 0, 0, 7],
        ];
        assert_eq!(buffer, expected.concat());
    }

    #[test]
    fn messages_have_consecutive_sequence_numbers() {
        let mut transaction = Transaction::new("t");
        transaction.add_table();
        transaction.remove_table();
        transaction.mark(NFNL_MSG_BATCH_END);

        number(&mut transaction.buffer, 41);

        let messages = crate::reader::Messages::new(&transaction.buffer);
        let numbers: Vec<_> = messages.map(|message| message.sequence).collect();
        assert_eq!(numbers, [41, 42, 43, 44]);
    }
}
