//! Truncation of responses that are longer than the client accepts.
//!
//! It works on the encoded message, so that the records that remain are exactly those of the upstream server. Names
//! are compressed with pointers to earlier bytes only, which therefore stay valid.

use std::ops::Range;

use hickory_proto::rr::{Name, RecordType};
use hickory_proto::serialize::binary::{BinDecodable, BinDecoder};

const HEADER_BYTES: usize = 12;
/// The offset of the record counts of the answer, authority and additional sections.
const COUNTS_AT: usize = 6;
/// The TC bit, in the third byte of the header.
const TRUNCATED: u8 = 0x02;

/// The positions of the parts of a message.
struct Layout {
    /// The end of the question section.
    records_at: usize,
    answer_count: usize,
    /// The ends of the records of the answer and authority sections.
    record_ends: Vec<usize>,
    /// The OPT record of EDNS; empty if there is none.
    opt: Range<usize>,
}

/// Returns a response with as many whole records as fit in `limit` bytes, or `None` if it is too long and malformed.
///
/// Some resolvers, such as musl before 1.2.4, never retry over TCP and use the records that they get. The additional
/// section is dropped first, which alone does not count as truncation (RFC 2181 §9). The OPT record stays (RFC 6891
/// §7).
pub(crate) fn truncate(message: Vec<u8>, limit: usize) -> Option<Vec<u8>> {
    if message.len() <= limit {
        return Some(message);
    }
    let Layout { records_at, answer_count, record_ends, opt } = layout(&message)?;
    let room = limit.checked_sub(opt.len()).filter(|room| *room >= records_at)?;
    let kept = record_ends.partition_point(|end| *end <= room);
    let end = record_ends[..kept].last().copied().unwrap_or(records_at);
    let answers = kept.min(answer_count);
    let counts = [answers, kept - answers, usize::from(!opt.is_empty())];

    let mut truncated = [&message[..end], &message[opt]].concat();
    for (field, count) in truncated[COUNTS_AT..HEADER_BYTES].chunks_mut(2).zip(counts) {
        field.copy_from_slice(&u16::try_from(count).ok()?.to_be_bytes());
    }
    if kept < record_ends.len() {
        truncated[2] |= TRUNCATED;
    }
    Some(truncated)
}

fn layout(message: &[u8]) -> Option<Layout> {
    let mut decoder = BinDecoder::new(message);
    // The id and the flags.
    decoder.read_slice(4).ok()?;
    let mut count = || read_u16(&mut decoder).map(usize::from);
    let (questions, answer_count, authorities, additionals) = (count()?, count()?, count()?, count()?);
    for _ in 0..questions {
        Name::read(&mut decoder).ok()?;
        // The type and the class.
        decoder.read_slice(4).ok()?;
    }
    let records_at = decoder.index();
    let ends = (0..answer_count + authorities).map(|_| skip_record(&mut decoder).map(|_| decoder.index()));
    let record_ends = ends.collect::<Option<_>>()?;
    let mut opt = 0..0;
    for _ in 0..additionals {
        let start = decoder.index();
        if skip_record(&mut decoder)? == RecordType::OPT {
            opt = start..decoder.index();
        }
    }
    Some(Layout { records_at, answer_count, record_ends, opt })
}

fn skip_record(decoder: &mut BinDecoder<'_>) -> Option<RecordType> {
    Name::read(decoder).ok()?;
    let kind = read_u16(decoder)?.into();
    // The class and the time to live.
    decoder.read_slice(6).ok()?;
    let length = read_u16(decoder)?;
    decoder.read_slice(length.into()).ok()?;
    Some(kind)
}

fn read_u16(decoder: &mut BinDecoder<'_>) -> Option<u16> {
    decoder.read_u16().ok().map(|value| value.unverified())
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use hickory_proto::op::{Edns, Message, MessageType, OpCode, Query};
    use hickory_proto::rr::rdata::{A, CNAME, NS};
    use hickory_proto::rr::{RData, Record};
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    /// Returns a response with an alias, its addresses, name servers, and their addresses.
    fn response(addresses: u32, servers: u32, edns: Option<Edns>) -> Message {
        let name = |text: &str| Name::from_ascii(text).unwrap();
        let record = |owner: &str, data| Record::from_rdata(name(owner), 5, data);
        let address = |owner: &str, bits| record(owner, RData::A(A(Ipv4Addr::from_bits(bits))));
        let mut message = Message::new(7, MessageType::Response, OpCode::Query);
        message.add_query(Query::query(name("www.test."), RecordType::A));
        message.answers.push(record("www.test.", RData::CNAME(CNAME(name("big.test.")))));
        message.answers.extend((0..addresses).map(|bits| address("big.test.", bits)));
        for number in 0..servers {
            let server = format!("ns{number}.test.");
            message.authorities.push(record("test.", RData::NS(NS(name(&server)))));
            message.additionals.push(address(&server, number));
        }
        message.edns = edns;
        message
    }

    fn truncated(message: &Message, limit: usize) -> Message {
        let bytes = truncate(message.to_vec().unwrap(), limit).unwrap();
        assert!(bytes.len() <= limit);
        Message::from_vec(&bytes).unwrap()
    }

    #[test]
    fn as_many_records_as_fit_remain() {
        let answer = truncated(&response(40, 2, None), 512);

        // 44 bytes up to the end of the alias, and 16 for each address.
        assert_eq!((answer.answers.len(), answer.metadata.truncation), (1 + 29, true));
    }

    #[test]
    fn dropping_additional_records_is_no_truncation() {
        let answer = truncated(&response(24, 4, None), 512);

        assert_eq!((answer.answers.len(), answer.authorities.len(), answer.additionals.len()), (25, 4, 0));
        assert!(!answer.metadata.truncation);
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(53), ..ProptestConfig::with_cases(64) })]

        #[test]
        fn truncated_response_is_a_prefix_with_its_edns(
            addresses in 0..80u32, servers in 0..8u32, has_edns in any::<bool>(), limit in 512..1300usize,
        ) {
            let whole = response(addresses, servers, has_edns.then(Edns::new));

            let answer = truncated(&whole, limit);

            prop_assert!(whole.answers.starts_with(&answer.answers));
            prop_assert!(whole.authorities.starts_with(&answer.authorities));
            let is_complete = (&answer.answers, &answer.authorities) == (&whole.answers, &whole.authorities);
            prop_assert_eq!(answer.metadata.truncation, !is_complete);
            prop_assert_eq!(answer.edns.is_some(), has_edns);
        }

        #[test]
        fn damaged_response_never_exceeds_the_limit(
            damage in prop::collection::vec((0..700usize, any::<u8>()), 1..8),
        ) {
            let mut bytes = response(40, 2, Some(Edns::new())).to_vec().unwrap();
            for (offset, byte) in damage {
                bytes[offset] = byte;
            }

            prop_assert!(truncate(bytes, 512).is_none_or(|answer| answer.len() <= 512));
        }
    }
}
