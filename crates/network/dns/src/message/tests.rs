use hickory_proto::op::Query;
use proptest::prelude::*;

use super::*;

fn query(name: &str, kind: RecordType, datagram_bytes: Option<u16>) -> Message {
    let mut message = Message::new(7, MessageType::Query, OpCode::Query);
    message.metadata.recursion_desired = true;
    message.add_query(Query::query(Name::from_ascii(name).unwrap(), kind));
    if let Some(bytes) = datagram_bytes {
        let mut edns = Edns::new();
        edns.set_max_payload(bytes);
        message.set_edns(edns);
    }
    message
}

fn question(message: &Message, transport: Transport) -> ClientQuery {
    match read(&message.to_vec().unwrap(), transport) {
        Incoming::Question(question) => *question,
        other => panic!("{other:?}"),
    }
}

fn addresses(count: u32) -> LookupResult {
    LookupResult::Addresses((0..count).map(Ipv4Addr::from_bits).collect())
}

#[test]
fn response_repeats_the_question_and_has_a_ttl() {
    let question = question(&query("Web.back.", RecordType::A, Some(4096)), Transport::Udp);

    let answer = Message::from_vec(&question.encode_answer(&addresses(3), 600).unwrap()).unwrap();

    assert_eq!((question.name.as_str(), question.kind), ("Web.back.", QueryKind::Address));
    assert_eq!((answer.metadata.id, answer.metadata.message_type), (7, MessageType::Response));
    assert!(answer.metadata.recursion_available && answer.metadata.recursion_desired);
    assert_eq!(answer.queries[0].name().to_ascii(), "Web.back.");
    assert_eq!(answer.answers.len(), 3);
    assert!(answer.answers.iter().all(|record| record.ttl == 600 && record.name.to_ascii() == "Web.back."));
    assert_eq!(answer.edns.as_ref().map(Edns::max_payload), Some(EDNS_PAYLOAD_BYTES));
}

#[test]
fn each_response_has_its_rcode() {
    let question_read = question(&query("web", RecordType::AAAA, None), Transport::Udp);
    for (answer, code) in [
        (LookupResult::NoData, Some(ResponseCode::NoError)),
        (LookupResult::NotFound, None),
        (LookupResult::Name("x".repeat(64)), None),
        (LookupResult::Name("web.1.abc.back".into()), Some(ResponseCode::NoError)),
    ] {
        let bytes = question_read.encode_answer(&answer, 600);
        let response_code = bytes.map(|bytes| Message::from_vec(&bytes).unwrap().metadata.response_code);
        assert_eq!(response_code, code, "{answer:?}");
    }
    let failure = Message::from_vec(&question_read.encode_servfail().unwrap()).unwrap();
    assert_eq!(failure.metadata.response_code, ResponseCode::ServFail);
}

#[test]
fn response_fits_the_size_limit_of_the_client() {
    for (transport, datagram_bytes, count, is_complete) in [
        (Transport::Udp, None, 14, true),
        (Transport::Udp, None, 1000, false),
        (Transport::Udp, Some(100), 1000, false),
        (Transport::Udp, Some(1232), 50, true),
        (Transport::Udp, Some(1232), 1000, false),
        (Transport::Udp, Some(u16::MAX), 10_000, false),
        (Transport::Tcp, None, 1000, true),
        (Transport::Tcp, None, 10_000, false),
    ] {
        let longest = format!("{0}.{0}.{0}.{1}", "a".repeat(63), "a".repeat(61));
        for name in ["w", &longest] {
            let question = question(&query(name, RecordType::A, datagram_bytes), transport);

            let bytes = question.encode_answer(&addresses(count), 600).unwrap();

            let answer = Message::from_vec(&bytes).unwrap();
            assert!(bytes.len() <= question.limit, "{} of {}", bytes.len(), question.limit);
            assert_eq!(answer.metadata.truncation, !is_complete, "{transport:?} {datagram_bytes:?} {count}");
            assert!(is_complete || bytes.len() + A_RECORD_BYTES > question.limit, "another record would fit");
        }
    }
}

#[test]
fn forwarded_answer_gets_the_id_of_the_query_and_the_records_that_fit() {
    let message = query("big.test.", RecordType::A, None);
    let mut upstream_answer = question(&message, Transport::Tcp).encode_answer(&addresses(40), 600).unwrap();
    upstream_answer[1] = 99;
    let malformed = upstream_answer[..600].to_vec();

    for (upstream_answer, records) in [(upstream_answer, 30), (malformed, 0)] {
        let bytes = question(&message, Transport::Udp).forwarded_answer(upstream_answer).unwrap();

        let answer = Message::from_vec(&bytes).unwrap();
        assert_eq!(
            (answer.metadata.id, answer.metadata.truncation, answer.answers.len()),
            (7, true, records)
        );
    }
}

#[test]
fn srv_records_come_with_the_addresses_of_their_targets_as_far_as_they_fit() {
    let encode = |count: u32, transport| {
        let record = |number| SrvRecord {
            target: format!("app_web.{number}.x.back"),
            address: Ipv4Addr::from_bits(number),
            port: 80,
        };
        let question = question(&query("_http._tcp.web.", RecordType::SRV, None), transport);
        assert_eq!(question.kind, QueryKind::Service);
        let bytes = question.encode_answer(&LookupResult::Services((0..count).map(record).collect()), 600);
        Message::from_vec(&bytes.unwrap()).unwrap()
    };

    let (one, many) = (encode(1, Transport::Udp), encode(500, Transport::Udp));
    let (whole, too_many) = (encode(500, Transport::Tcp), encode(5000, Transport::Tcp));

    assert_eq!(one.answers[0].to_string(), "_http._tcp.web. 600 IN SRV 0 100 80 app_web.0.x.back.");
    assert_eq!(one.additionals[0].to_string(), "app_web.0.x.back. 600 IN A 0.0.0.0");
    assert!(many.metadata.truncation && many.answers.len() > 10);
    assert_eq!((whole.metadata.truncation, whole.answers.len(), whole.additionals.len()), (false, 500, 500));
    assert!(too_many.metadata.truncation && too_many.answers.len() > 1000);
}

#[test]
fn invalid_queries_are_refused_or_ignored() {
    let good = query("web", RecordType::A, None).to_vec().unwrap();
    let with = |offset: usize, byte: u8| {
        let mut bytes = good.clone();
        bytes[offset] = byte;
        bytes
    };
    let two = {
        let mut message = query("web", RecordType::A, None);
        message.add_query(Query::query(Name::from_ascii("api").unwrap(), RecordType::A));
        message.to_vec().unwrap()
    };
    let last = good.len() - 1;
    for (bytes, expected) in [
        (good.clone(), "question"),
        (good[..last].to_vec(), "code 1"),
        (good[..12].to_vec(), "code 1"),
        (good[..11].to_vec(), "noise"),
        (Vec::new(), "noise"),
        (with(2, 0x80), "noise"),
        (with(2, 0x28), "code 4"),
        (with(last, 3), "code 5"),
        (with(12, 0xc0), "code 1"),
        (two, "code 1"),
    ] {
        let output = match read(&bytes, Transport::Udp) {
            Incoming::Question(_) => "question".to_owned(),
            Incoming::Invalid(answer) => {
                assert_eq!((answer.len(), &answer[..2], answer[2] & 0x80), (12, &bytes[..2], 0x80));
                format!("code {}", answer[3])
            }
            Incoming::Ignored => "noise".to_owned(),
        };
        assert_eq!(output, expected, "{bytes:?}");
    }
}

proptest! {
    #[test]
    fn garbage_is_answered_with_an_error_or_not_at_all(
        mut bytes in proptest::collection::vec(any::<u8>(), 0..80), is_like_a_question in any::<bool>(),
    ) {
        if is_like_a_question && bytes.len() > 12 {
            bytes[2..12].copy_from_slice(&[1, 0, 0, 1, 0, 0, 0, 0, 0, 0]);
        }
        for transport in [Transport::Udp, Transport::Tcp] {
            match read(&bytes, transport) {
                Incoming::Question(question) => {
                    let _any = question.encode_answer(&addresses(2), 600);
                    let _any = question.encode_servfail();
                }
                Incoming::Invalid(answer) => prop_assert!(answer[3] & 0x0f != 0),
                Incoming::Ignored => {}
            }
        }
    }
}
