//! Parsing of queries from containers, and encoding of the responses.

use std::net::Ipv4Addr;

use hickory_proto::op::{Edns, Message, MessageType, Metadata, OpCode, ResponseCode};
use hickory_proto::rr::rdata::{A, AAAA, PTR, SRV};
use hickory_proto::rr::{DNSClass, Name, RData, Record, RecordType};

use crate::truncation::truncate;
use crate::{LookupResult, QueryKind, SrvRecord};

const HEADER_BYTES: usize = 12;
/// The UDP payload size that every resolver supports (RFC 1035).
const UDP_PAYLOAD_BYTES_MIN: u16 = 512;
/// The largest payload of a UDP datagram over IPv4.
const UDP_PAYLOAD_BYTES_MAX: u16 = 65_507;
/// The UDP payload size that this server announces with EDNS; it avoids IP fragmentation.
const EDNS_PAYLOAD_BYTES: u16 = 1232;
/// The size of an `A` record with a compressed name.
const A_RECORD_BYTES: usize = 16;
/// The size of an `AAAA` record with a compressed name.
const AAAA_RECORD_BYTES: usize = 28;
/// The size of an `SRV` record with the shortest names.
const SRV_RECORD_BYTES_MIN: usize = 20;

/// The transport protocol of a query.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Transport {
    Udp,
    Tcp,
}

/// A message from a container.
#[derive(Debug)]
pub(crate) enum Incoming {
    Question(Box<ClientQuery>),
    /// An invalid or unsupported query; contains the error response.
    Invalid(Vec<u8>),
    /// A message that must not be answered, such as a response.
    Ignored,
}

/// A valid query from a container.
#[derive(Debug)]
pub(crate) struct ClientQuery {
    message: Message,
    pub(crate) name: String,
    pub(crate) kind: QueryKind,
    /// The limit of the response's length.
    limit: usize,
}

/// Parses a message from a container.
pub(crate) fn read(bytes: &[u8], transport: Transport) -> Incoming {
    const RESPONSE_BIT: u8 = 0x80;
    if bytes.len() < HEADER_BYTES || bytes[2] & RESPONSE_BIT != 0 {
        return Incoming::Ignored;
    }
    let Ok(message) = Message::from_vec(bytes) else {
        return Incoming::Invalid(error_for(bytes, ResponseCode::FormErr));
    };
    if message.metadata.op_code != OpCode::Query {
        return Incoming::Invalid(error_for(bytes, ResponseCode::NotImp));
    }
    let [query] = &message.queries[..] else {
        return Incoming::Invalid(error_for(bytes, ResponseCode::FormErr));
    };
    if !matches!(query.query_class(), DNSClass::IN | DNSClass::ANY) {
        return Incoming::Invalid(error_for(bytes, ResponseCode::Refused));
    }
    let kind = match query.query_type() {
        RecordType::A | RecordType::ANY => QueryKind::Address,
        RecordType::AAAA => QueryKind::Ipv6Address,
        RecordType::PTR => QueryKind::Pointer,
        RecordType::SRV => QueryKind::Service,
        _ => QueryKind::Other,
    };
    let limit = match transport {
        Transport::Udp => message.max_payload().clamp(UDP_PAYLOAD_BYTES_MIN, UDP_PAYLOAD_BYTES_MAX),
        Transport::Tcp => u16::MAX,
    };
    let name = query.name().to_ascii();
    Incoming::Question(Box::new(ClientQuery { name, kind, limit: limit.into(), message }))
}

/// Encodes an error response to a message that may be unreadable: only its header is used.
fn error_for(bytes: &[u8], code: ResponseCode) -> Vec<u8> {
    const OPCODE_AND_RECURSION: u8 = 0x79;
    let mut answer = vec![0; HEADER_BYTES];
    answer[..2].copy_from_slice(&bytes[..2]);
    answer[2] = 0x80 | (bytes[2] & OPCODE_AND_RECURSION);
    answer[3] = code.low();
    answer
}

impl ClientQuery {
    /// Encodes the result of a lookup; `None` if the query has to be forwarded.
    pub(crate) fn encode_answer(&self, answer: &LookupResult, ttl_seconds: u32) -> Option<Vec<u8>> {
        let mut message = self.empty_response();
        let name = self.message.queries.first()?.name();
        match answer {
            LookupResult::Addresses(addresses) => return self.address_answer(addresses, ttl_seconds),
            LookupResult::Ipv6Addresses(addresses) => {
                let record =
                    |address| Record::from_rdata(name.clone(), ttl_seconds, RData::AAAA(AAAA(address)));
                // One more than can fit, so that the response is marked as truncated.
                message.answers =
                    addresses.iter().copied().take(self.limit / AAAA_RECORD_BYTES + 1).map(record).collect();
            }
            LookupResult::Services(records) => {
                // One more than can fit, so that the response is marked as truncated.
                let records = records.iter().take(self.limit / SRV_RECORD_BYTES_MIN + 1);
                (message.answers, message.additionals) =
                    records.filter_map(|record| srv_and_address(name, record, ttl_seconds)).unzip();
                message.additionals.sort_by(|one, other| one.name.cmp(&other.name));
                message.additionals.dedup();
            }
            LookupResult::Name(target) => {
                // A name that cannot be encoded is treated as unknown.
                let target = Name::from_ascii(format!("{target}.")).ok()?;
                message.answers =
                    vec![Record::from_rdata(name.clone(), ttl_seconds, RData::PTR(PTR(target)))];
            }
            LookupResult::NoData => {}
            LookupResult::NotFound => return None,
        }
        truncate(message.to_vec().ok()?, self.limit)
    }

    /// Encodes as many addresses as the client accepts. The records are written by hand, as hickory stops compressing
    /// names after the first hundred or so.
    fn address_answer(&self, addresses: &[Ipv4Addr], ttl_seconds: u32) -> Option<Vec<u8>> {
        let mut frame = self.empty_response();
        let edns = frame.edns.take();
        let extensions_at = frame.to_vec().ok()?.len();
        frame.edns = edns;
        let records_max = self.limit.saturating_sub(frame.to_vec().ok()?.len()) / A_RECORD_BYTES;
        frame.metadata.truncation = addresses.len() > records_max;
        let mut bytes = frame.to_vec().ok()?;
        let written = &addresses[..addresses.len().min(records_max)];
        let records: Vec<u8> = written.iter().flat_map(|address| a_record(*address, ttl_seconds)).collect();
        bytes.splice(extensions_at..extensions_at, records);
        bytes[6..8].copy_from_slice(&u16::try_from(written.len()).ok()?.to_be_bytes());
        Some(bytes)
    }

    /// Encodes SERVFAIL, for a query that no server answered.
    pub(crate) fn encode_servfail(&self) -> Option<Vec<u8>> {
        let mut message = self.empty_response();
        message.metadata.response_code = ResponseCode::ServFail;
        message.to_vec().ok()
    }

    /// Returns the answer of an upstream server with the id of this query, truncated if it is too long.
    pub(crate) fn forwarded_answer(&self, mut answer: Vec<u8>) -> Option<Vec<u8>> {
        answer.get_mut(..2)?.copy_from_slice(&self.message.metadata.id.to_be_bytes());
        if let Some(answer) = truncate(answer, self.limit) {
            return Some(answer);
        }
        let mut message = self.empty_response();
        message.metadata.truncation = true;
        message.to_vec().ok()
    }

    fn empty_response(&self) -> Message {
        let Metadata { id, op_code, .. } = self.message.metadata;
        let mut message = Message::new(id, MessageType::Response, op_code);
        message.metadata = Metadata::response_from_request(&self.message.metadata);
        message.metadata.recursion_available = true;
        message.queries.clone_from(&self.message.queries);
        if let Some(query_edns) = &self.message.edns {
            let mut edns = Edns::new();
            edns.set_max_payload(EDNS_PAYLOAD_BYTES);
            edns.set_dnssec_ok(query_edns.flags().dnssec_ok);
            message.set_edns(edns);
        }
        message
    }
}

/// Returns an `SRV` record and the `A` record of its target, or `None` if the target is no valid DNS name.
fn srv_and_address(name: &Name, record: &SrvRecord, ttl_seconds: u32) -> Option<(Record, Record)> {
    const PRIORITY: u16 = 0;
    /// Not 0, for which load balancers would send no requests.
    const WEIGHT: u16 = 100;
    let target = Name::from_ascii(format!("{}.", record.target)).ok()?;
    let data = RData::SRV(SRV::new(PRIORITY, WEIGHT, record.port, target.clone()));
    Some((
        Record::from_rdata(name.clone(), ttl_seconds, data),
        Record::from_rdata(target, ttl_seconds, RData::A(A(record.address))),
    ))
}

/// Encodes an `A` record for the name in the question section.
fn a_record(address: Ipv4Addr, ttl_seconds: u32) -> [u8; A_RECORD_BYTES] {
    const NAME_OF_QUESTION: [u8; 2] = [0xc0, HEADER_BYTES as u8];
    const TYPE_AND_CLASS: [u8; 4] = [0, 1, 0, 1];
    const ADDRESS_LENGTH: [u8; 2] = [0, 4];
    let mut record = [0; A_RECORD_BYTES];
    record[..2].copy_from_slice(&NAME_OF_QUESTION);
    record[2..6].copy_from_slice(&TYPE_AND_CLASS);
    record[6..10].copy_from_slice(&ttl_seconds.to_be_bytes());
    record[10..12].copy_from_slice(&ADDRESS_LENGTH);
    record[12..].copy_from_slice(&address.octets());
    record
}

#[cfg(test)]
mod tests;
