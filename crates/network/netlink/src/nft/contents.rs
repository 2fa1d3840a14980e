//! The contents of nftables tables, read from a transaction or from the kernel, and their differences.
//!
//! The kernel lists more attributes than it was sent, such as defaults. A table therefore matches if
//! everything that was sent is found in the listing.

use std::collections::BTreeMap;

use super::encoder::{Map, NFPROTO_IPV4, Request, Transaction};
use crate::reader::{self, Messages, text};
use crate::writer::AttributeWriter;
use crate::{Difference, Differences, Error, Socket};

const NLM_F_REQUEST: u16 = 0x1;
const NLM_F_ACK: u16 = 0x4;
const NLM_F_DUMP: u16 = 0x300;
const FIXED_BYTES: usize = 4;
/// The attribute with the table's name in all messages.
const TABLE_NAME: u16 = 1;
/// The name of the set is the second attribute of messages about elements.
const NFTA_SET_ELEM_LIST_SET: u16 = 2;
/// The maximum number of attempts to list tables that change meanwhile.
const ATTEMPTS: usize = 3;

/// The contents of one table; values are encoded attributes.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct Contents {
    table: Option<Vec<u8>>,
    chains: BTreeMap<String, Vec<u8>>,
    /// The rules of each chain, in order.
    rules: BTreeMap<String, Vec<Vec<u8>>>,
    sets: BTreeMap<String, Vec<u8>>,
    /// The elements by set and key.
    elements: BTreeMap<(String, Vec<u8>), Vec<u8>>,
}

/// The generation ID of the ruleset at which a table was last found correct.
pub type VerifiedGeneration = Option<u32>;

/// The data of a set element.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ElementData<'d> {
    /// None: the set has only keys.
    Nothing,
    /// A value in network byte order.
    Value(&'d [u8]),
    /// The chain of a verdict.
    Chain(String),
}

/// Formats set elements for users; provided by the owner of the table, who knows their meaning.
#[derive(Debug, Clone, Copy)]
pub struct ElementFormatter {
    /// Formats the element's key; returns `None` for an unknown map.
    pub element: fn(map: &str, key: &[u8]) -> Option<String>,
    /// Formats the element's data.
    pub data: fn(ElementData<'_>) -> String,
}

/// Returns the differences between a table and the transaction that creates it. Does nothing if the ruleset
/// has not changed since the table was last found correct.
///
/// If the ruleset keeps changing during the dump, no differences are returned, and the next call retries.
pub fn diff(
    socket: &Socket,
    desired: impl FnOnce() -> Transaction,
    formatter: ElementFormatter,
    verified: &mut VerifiedGeneration,
) -> Result<Vec<Difference>, Error> {
    let mut current = generation(socket)?;
    if *verified == Some(current) {
        return Ok(Vec::new());
    }
    let desired = desired();
    for _ in 0..ATTEMPTS {
        let found = Contents::read(socket, (desired.family(), desired.table()));
        let after = generation(socket)?;
        if after == current {
            let different = differences(desired.table(), formatter, &Contents::of(&desired), &found?);
            *verified = different.is_empty().then_some(current);
            return Ok(different);
        }
        current = after;
    }
    Ok(Vec::new())
}

/// The key and the value of a map's element, as packets carry them.
pub type KeyValue = (Vec<u8>, Vec<u8>);

/// Lists the elements of a map; none if the table or the map does not exist.
pub fn elements(socket: &Socket, table: &str, map: &Map) -> Result<Vec<KeyValue>, Error> {
    let mut contents = Contents::default();
    contents.list(socket, Request::AddElements, (NFPROTO_IPV4, table), |attributes| {
        attributes.text(NFTA_SET_ELEM_LIST_SET, map.name);
    })?;
    let pair = |((_, key), data): Element| match data_of(&data) {
        ElementData::Value(value) => Some((key, value.to_vec())),
        ElementData::Nothing | ElementData::Chain(_) => None,
    };
    Ok(contents.elements.into_iter().filter_map(pair).collect())
}

/// Runs a change of one's own, and returns the state of the tables before and after if nobody else changed them too.
pub fn track_generation<T, E: From<Error>>(
    socket: &Socket,
    change: impl FnOnce() -> Result<T, E>,
) -> Result<(T, Option<(u32, u32)>), E> {
    let before = generation(socket)?;
    let output = change()?;
    let after = generation(socket)?;
    Ok((output, (after == before.wrapping_add(1)).then_some((before, after))))
}

/// Returns the generation ID of the namespace's ruleset, which each transaction increments by one.
pub(super) fn generation(socket: &Socket) -> Result<u32, Error> {
    const GET: u16 = 16;
    const NFTA_GEN_ID: u16 = 1;
    let mut found = None;
    let result = socket.list(
        |number| Transaction::question(NFPROTO_IPV4, GET, NLM_F_REQUEST | NLM_F_ACK, number, |_| {}),
        |_, payload| found = attribute(payload, NFTA_GEN_ID).and_then(big_endian),
    );
    let silent = || std::io::Error::from(std::io::ErrorKind::InvalidData);
    let result = result.and_then(|()| found.ok_or_else(silent));
    result.map_err(Error::during("ask for the state of the packet filter"))
}

impl Contents {
    /// Reads the contents that a transaction creates; it must start with an empty table.
    fn of(transaction: &Transaction) -> Contents {
        let mut contents = Contents::default();
        for message in Messages::new(transaction.messages()) {
            match Request::of(message.kind) {
                Some(Request::RemoveTable) => contents = Contents::default(),
                Some(request) => contents.take(request, message.payload),
                None => {}
            }
        }
        contents
    }

    /// Reads the contents of a table, given by its family and name, in the socket's namespace.
    fn read(socket: &Socket, table: (u8, &str)) -> Result<Contents, Error> {
        let mut contents = Contents::default();
        contents.list(socket, Request::AddTable, table, |_| {})?;
        if contents.table.is_none() {
            return Ok(contents);
        }
        for kind in [Request::AddChain, Request::AddRule, Request::AddSet] {
            contents.list(socket, kind, table, |_| {})?;
        }
        let sets: Vec<_> = contents.sets.keys().cloned().collect();
        for set in sets {
            let name = |attributes: &mut AttributeWriter<'_>| attributes.text(NFTA_SET_ELEM_LIST_SET, &set);
            contents.list(socket, Request::AddElements, table, name)?;
        }
        Ok(contents)
    }

    fn list(
        &mut self,
        socket: &Socket,
        request: Request,
        (family, table): (u8, &str),
        fill: impl Fn(&mut AttributeWriter<'_>),
    ) -> Result<(), Error> {
        let question = |number| {
            let flags = NLM_F_REQUEST | NLM_F_DUMP;
            Transaction::question(family, request.listing(), flags, number, |attributes| {
                attributes.text(TABLE_NAME, table);
                fill(attributes);
            })
        };
        let result = socket.list(question, |_, payload| {
            if attribute(payload, TABLE_NAME).is_some_and(|name| text(name) == table) {
                self.take(request, payload);
            }
        });
        match result {
            // The table was removed during the dump; the next check reports it.
            Err(error) if error.raw_os_error() == Some(libc::ENOENT) => Ok(()),
            result => result.map_err(Error::during(format!("list the nftables table {table}"))),
        }
    }

    /// Adds the object of one message, sent by a transaction or listed by the kernel.
    fn take(&mut self, request: Request, payload: &[u8]) {
        const NFTA_RULE_CHAIN: u16 = 2;
        const NFTA_NAME: u16 = 3;
        const NFTA_RULE_EXPRESSIONS: u16 = 4;
        const NFTA_SET_NAME: u16 = 2;
        const NFTA_ELEMENTS: u16 = 3;
        let name = |kind| attribute(payload, kind).map(text).unwrap_or_default();
        let body = payload.get(FIXED_BYTES..).unwrap_or_default().to_vec();
        match request {
            Request::AddTable => self.table = Some(body),
            Request::AddChain => {
                self.rules.entry(name(NFTA_NAME)).or_default();
                self.chains.insert(name(NFTA_NAME), body);
            }
            Request::AddRule => {
                let steps = attribute(payload, NFTA_RULE_EXPRESSIONS).unwrap_or_default();
                self.rules.entry(name(NFTA_RULE_CHAIN)).or_default().push(steps.to_vec());
            }
            Request::AddSet => {
                self.sets.insert(name(NFTA_SET_NAME), body);
            }
            Request::AddElements => {
                let set = name(NFTA_SET_NAME);
                let list = attribute(payload, NFTA_ELEMENTS).unwrap_or_default();
                self.elements
                    .extend(reader::Attributes::after(0, list).filter_map(|(_, each)| element(&set, each)));
            }
            Request::RemoveTable | Request::RemoveChain | Request::RemoveRule | Request::RemoveElements => {}
        }
    }
}

type Element = ((String, Vec<u8>), Vec<u8>);

fn element(set: &str, each: &[u8]) -> Option<Element> {
    const NFTA_SET_ELEM_KEY: u16 = 1;
    const NFTA_SET_ELEM_DATA: u16 = 2;
    const NFTA_DATA_VALUE: u16 = 1;
    let field = |bytes, kind| reader::Attributes::after(0, bytes).find(|(found, _)| *found == kind);
    let (_, key) = field(each, NFTA_SET_ELEM_KEY).and_then(|(_, key)| field(key, NFTA_DATA_VALUE))?;
    let data = field(each, NFTA_SET_ELEM_DATA).map(|(_, data)| data).unwrap_or_default();
    Some(((set.to_owned(), key.to_vec()), data.to_vec()))
}

fn differences(
    table: &str,
    formatter: ElementFormatter,
    desired: &Contents,
    found: &Contents,
) -> Vec<Difference> {
    let mut all = Differences::default();
    let (Some(wanted_table), Some(found_table)) = (&desired.table, &found.table) else {
        if desired.table.is_some() {
            all.add_missing(format!("the nftables table {table}"));
        }
        return all.into_vec();
    };
    if !is_within(wanted_table, found_table) {
        all.push(format!("the nftables table {table}"), Some("active".into()), Some("dormant".into()));
    }
    let chain = |name: &str| format!("the chain {name} of the nftables table {table}");
    for (name, body) in &desired.chains {
        match found.chains.get(name) {
            None => all.add_missing(chain(name)),
            Some(found) if !is_within(body, found) => {
                all.push(chain(name), Some("as created".into()), Some("changed".into()));
            }
            Some(_) => rules(&mut all, &chain(name), desired.rules.get(name), found.rules.get(name)),
        }
    }
    let unexpected = found.chains.keys().filter(|name| !desired.chains.contains_key(*name));
    unexpected.for_each(|name| all.add_unexpected(chain(name)));
    let set = |name: &str| format!("the map {name} of the nftables table {table}");
    for (name, _) in desired.sets.iter().filter(|(name, _)| !found.sets.contains_key(*name)) {
        all.add_missing(set(name));
    }
    for (name, _) in found.sets.iter().filter(|(name, _)| !desired.sets.contains_key(*name)) {
        all.add_unexpected(set(name));
    }
    let both: std::collections::BTreeSet<_> = desired.elements.keys().chain(found.elements.keys()).collect();
    for key in
        both.into_iter().filter(|(set, _)| found.sets.contains_key(set) && desired.sets.contains_key(set))
    {
        let (desired, found) = (desired.elements.get(key), found.elements.get(key));
        let is_equal = desired.zip(found).is_some_and(|(desired, found)| is_within(desired, found));
        if !is_equal {
            let (set, key) = key;
            let item =
                (formatter.element)(set, key).unwrap_or_else(|| format!("the element {key:02x?} of {set}"));
            let data = |data: &Vec<u8>| (formatter.data)(data_of(data));
            all.push(item, desired.map(data), found.map(data));
        }
    }
    all.into_vec()
}

fn rules(all: &mut Differences, chain: &str, desired: Option<&Vec<Vec<u8>>>, found: Option<&Vec<Vec<u8>>>) {
    let (desired, found) = (desired.map_or(&[][..], Vec::as_slice), found.map_or(&[][..], Vec::as_slice));
    if desired.len() != found.len() {
        let count = |count: &usize| format!("{count}");
        all.compare(format!("the number of rules in {chain}"), (desired.len(), found.len()), count);
        return;
    }
    for (number, (desired, found)) in desired.iter().zip(found).enumerate() {
        if !is_within(desired, found) {
            let item = format!("rule {} of {chain}", number + 1);
            all.push(item, Some("as created".into()), Some("another".into()));
        }
    }
}

/// Returns `true` if `found` has all attributes of `desired`, with lists of equal length. Attributes that are
/// zero may be missing.
fn is_within(desired: &[u8], found: &[u8]) -> bool {
    if desired == found {
        return true;
    }
    let mut kinds: Vec<u16> = reader::Attributes::after(0, desired).map(|(kind, _)| kind).collect();
    kinds.dedup();
    let of_kind = |bytes, expected_kind| {
        reader::Attributes::after(0, bytes).filter(move |(kind, _)| *kind == expected_kind)
    };
    !kinds.is_empty()
        && kinds.into_iter().all(|kind| {
            let count = of_kind(found, kind).count();
            if count == 0 {
                return of_kind(desired, kind).all(|(_, value)| value.iter().all(|byte| *byte == 0));
            }
            of_kind(desired, kind).count() == count
                && of_kind(desired, kind).zip(of_kind(found, kind)).all(|((_, desired), (_, found))| {
                    desired == found
                        || is_nest(desired) && is_nest(found) && is_within(desired, found)
                        || desired.is_empty()
                })
        })
}

/// Returns `true` if the value consists of nested attributes only.
fn is_nest(value: &[u8]) -> bool {
    let inside: usize =
        reader::Attributes::after(0, value).map(|(_, each)| (each.len() + 4).next_multiple_of(4)).sum();
    !value.is_empty() && inside == value.len()
}

/// Parses the data of a set element.
fn data_of(data: &[u8]) -> ElementData<'_> {
    const NFTA_DATA_VALUE: u16 = 1;
    const NFTA_DATA_VERDICT: u16 = 2;
    const NFTA_VERDICT_CHAIN: u16 = 2;
    let field = |bytes, kind| reader::Attributes::after(0, bytes).find(|(found, _)| *found == kind);
    if let Some((_, chain)) =
        field(data, NFTA_DATA_VERDICT).and_then(|(_, verdict)| field(verdict, NFTA_VERDICT_CHAIN))
    {
        return ElementData::Chain(text(chain));
    }
    field(data, NFTA_DATA_VALUE).map_or(ElementData::Nothing, |(_, value)| ElementData::Value(value))
}

pub(super) fn attribute(payload: &[u8], expected_kind: u16) -> Option<&[u8]> {
    reader::Attributes::after(FIXED_BYTES, payload)
        .find(|(kind, _)| *kind == expected_kind)
        .map(|(_, value)| value)
}

pub(super) fn big_endian(value: &[u8]) -> Option<u32> {
    Some(u32::from_be_bytes(value.try_into().ok()?))
}
