//! The part of the D-Bus wire format that calls to systemd need.
//!
//! The crate `zbus` is not used: the shim has neither threads nor an asynchronous runtime, and makes a single call.

use std::io::{self, Read};

const LITTLE_ENDIAN: u8 = b'l';
const PROTOCOL_VERSION: u8 = 1;
/// The fixed part of a header, which ends with the length of its fields.
const FIXED_HEADER_BYTES: usize = 16;
/// Far more than any message of systemd about a unit.
const MESSAGE_BYTES_MAX: usize = 1 << 20;

// Types of messages.
const METHOD_CALL: u8 = 1;
const METHOD_RETURN: u8 = 2;
const ERROR: u8 = 3;
const SIGNAL: u8 = 4;

// Codes of header fields.
const PATH: u8 = 1;
const INTERFACE: u8 = 2;
const MEMBER: u8 = 3;
const ERROR_NAME: u8 = 4;
const SIGNATURE: u8 = 8;

/// A value to be sent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Value {
    Byte(u8),
    Bool(bool),
    I32(i32),
    U32(u32),
    U64(u64),
    String(String),
    ObjectPath(String),
    Signature(String),
    /// The signature of the elements, and the elements.
    Array(&'static str, Vec<Value>),
    Struct(Vec<Value>),
    Variant(Box<Value>),
}

/// A received message, with the strings and object paths that its body begins with.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Message {
    Return { texts: Vec<String> },
    Error { name: String, texts: Vec<String> },
    Signal { member: String, texts: Vec<String> },
    Other,
}

impl Value {
    fn signature(&self) -> String {
        match self {
            Value::Byte(_) => "y".into(),
            Value::Bool(_) => "b".into(),
            Value::I32(_) => "i".into(),
            Value::U32(_) => "u".into(),
            Value::U64(_) => "t".into(),
            Value::String(_) => "s".into(),
            Value::ObjectPath(_) => "o".into(),
            Value::Signature(_) => "g".into(),
            Value::Array(element, _) => format!("a{element}"),
            Value::Struct(fields) => format!("({})", signature_of(fields)),
            Value::Variant(_) => "v".into(),
        }
    }

    fn encode(&self, out: &mut Vec<u8>) {
        pad(out, alignment(&self.signature()));
        match self {
            Value::Byte(byte) => out.push(*byte),
            Value::Bool(value) => out.extend(u32::from(*value).to_le_bytes()),
            Value::I32(value) => out.extend(value.to_le_bytes()),
            Value::U32(value) => out.extend(value.to_le_bytes()),
            Value::U64(value) => out.extend(value.to_le_bytes()),
            Value::String(text) | Value::ObjectPath(text) => {
                out.extend((text.len() as u32).to_le_bytes().into_iter().chain(text.bytes()).chain([0]));
            }
            Value::Signature(text) => {
                out.extend([text.len() as u8].into_iter().chain(text.bytes()).chain([0]))
            }
            Value::Array(element, values) => {
                let length_at = out.len();
                out.extend([0; 4]);
                // The padding before the first element does not count as part of the array.
                pad(out, alignment(element));
                let start = out.len();
                values.iter().for_each(|value| value.encode(out));
                let length = (out.len() - start) as u32;
                out[length_at..length_at + 4].copy_from_slice(&length.to_le_bytes());
            }
            Value::Struct(fields) => fields.iter().for_each(|field| field.encode(out)),
            Value::Variant(value) => {
                Value::Signature(value.signature()).encode(out);
                value.encode(out);
            }
        }
    }
}

fn signature_of(values: &[Value]) -> String {
    values.iter().map(Value::signature).collect()
}

fn alignment(signature: &str) -> usize {
    match signature.as_bytes().first() {
        Some(b'y' | b'g' | b'v') => 1,
        Some(b't' | b'(') => 8,
        _ => 4,
    }
}

fn pad(out: &mut Vec<u8>, alignment: usize) {
    out.resize(out.len().next_multiple_of(alignment), 0);
}

/// Encodes the first and only method call of a connection.
pub(crate) fn method_call(path: &str, interface: &str, member: &str, arguments: &[Value]) -> Vec<u8> {
    let fields = [
        (PATH, Value::ObjectPath(path.into())),
        (INTERFACE, Value::String(interface.into())),
        (MEMBER, Value::String(member.into())),
    ];
    encode_message(METHOD_CALL, fields.into(), arguments)
}

fn encode_message(kind: u8, mut fields: Vec<(u8, Value)>, arguments: &[Value]) -> Vec<u8> {
    const SERIAL: u32 = 1;
    let mut body = Vec::new();
    arguments.iter().for_each(|argument| argument.encode(&mut body));
    fields.push((SIGNATURE, Value::Signature(signature_of(arguments))));
    let field = |(code, value)| Value::Struct(vec![Value::Byte(code), Value::Variant(Box::new(value))]);
    let fields = Value::Array("(yv)", fields.into_iter().map(field).collect());
    let mut message = vec![LITTLE_ENDIAN, kind, 0, PROTOCOL_VERSION];
    [Value::U32(body.len() as u32), Value::U32(SERIAL), fields]
        .iter()
        .for_each(|part| part.encode(&mut message));
    pad(&mut message, 8);
    message.extend(body);
    message
}

/// Reads the next message.
pub(crate) fn read_message(stream: &mut impl Read) -> io::Result<Message> {
    let invalid = || io::Error::new(io::ErrorKind::InvalidData, "invalid D-Bus message");
    let mut header = [0; FIXED_HEADER_BYTES];
    stream.read_exact(&mut header)?;
    let length = |at| Decoder { bytes: &header, at }.number().ok_or_else(invalid);
    let (body_bytes, fields_bytes) = (length(4)?, length(12)?);
    // systemd writes in the byte order of the host.
    if header[0] != LITTLE_ENDIAN || body_bytes + fields_bytes > MESSAGE_BYTES_MAX {
        return Err(invalid());
    }
    let mut rest = vec![0; fields_bytes.next_multiple_of(8) + body_bytes];
    stream.read_exact(&mut rest)?;
    decode(header[1], &rest[..fields_bytes], &rest[fields_bytes.next_multiple_of(8)..]).ok_or_else(invalid)
}

fn decode(kind: u8, fields: &[u8], body: &[u8]) -> Option<Message> {
    let (mut name, mut signature) = (String::new(), String::new());
    let mut decoder = Decoder { bytes: fields, at: 0 };
    while decoder.at < fields.len() {
        let code = decoder.take(8, 1)?[0];
        let value = match decoder.signature()?.as_str() {
            "s" | "o" => decoder.string()?,
            "g" => decoder.signature()?,
            "u" => decoder.number()?.to_string(),
            _ => return None,
        };
        match code {
            MEMBER | ERROR_NAME => name = value,
            SIGNATURE => signature = value,
            _ => {}
        }
    }
    let (mut decoder, mut texts) = (Decoder { bytes: body, at: 0 }, Vec::new());
    for kind in signature.chars() {
        match kind {
            's' | 'o' => texts.push(decoder.string()?),
            'u' => _ = decoder.number()?,
            _ => break,
        }
    }
    Some(match kind {
        METHOD_RETURN => Message::Return { texts },
        ERROR => Message::Error { name, texts },
        SIGNAL => Message::Signal { member: name, texts },
        _ => Message::Other,
    })
}

struct Decoder<'a> {
    bytes: &'a [u8],
    at: usize,
}

impl Decoder<'_> {
    fn take(&mut self, alignment: usize, length: usize) -> Option<&[u8]> {
        let start = self.at.next_multiple_of(alignment);
        self.at = start.checked_add(length)?;
        self.bytes.get(start..self.at)
    }

    fn number(&mut self) -> Option<usize> {
        Some(u32::from_le_bytes(self.take(4, 4)?.try_into().ok()?) as usize)
    }

    fn string(&mut self) -> Option<String> {
        let length = self.number()?;
        self.text(length)
    }

    fn signature(&mut self) -> Option<String> {
        let length = self.take(1, 1)?[0];
        self.text(length.into())
    }

    fn text(&mut self, length: usize) -> Option<String> {
        String::from_utf8(self.take(1, length + 1)?.strip_suffix(&[0])?.to_vec()).ok()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    fn signal(member: &str, texts: &[String]) -> Vec<u8> {
        let texts = texts.iter().flat_map(|text| [Value::U32(7), Value::String(text.clone())]);
        let arguments: Vec<_> = texts.chain([Value::U64(1), Value::String("not read".into())]).collect();
        let fields = vec![(PATH, Value::ObjectPath("/a".into())), (MEMBER, Value::String(member.into()))];
        encode_message(SIGNAL, fields, &arguments)
    }

    #[test]
    fn values_are_aligned_as_specified() {
        let property =
            Value::Struct(vec![Value::String("A".into()), Value::Variant(Box::new(Value::U64(5)))]);
        let mut bytes = Vec::new();

        Value::Array("(sv)", vec![property]).encode(&mut bytes);
        Value::Array("(sv)", Vec::new()).encode(&mut bytes);

        let expected =
            b"\x18\0\0\0\0\0\0\0\x01\0\0\0A\0\x01t\0\0\0\0\0\0\0\0\x05\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0";
        assert_eq!(bytes, expected);
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn messages_are_read_as_they_were_written(member in any::<String>(), texts in any::<[String; 3]>()) {
            let bytes = signal(&member, &texts).repeat(2);
            let mut stream = bytes.as_slice();

            let messages = [(); 2].map(|()| read_message(&mut stream).unwrap());

            prop_assert_eq!(&messages[0], &messages[1]);
            prop_assert_eq!(&messages[1], &Message::Signal { member, texts: texts.into() });
        }

        #[test]
        fn damaged_messages_cause_no_panic(at in any::<prop::sample::Index>(), byte in any::<u8>()) {
            let mut bytes = signal("JobRemoved", &["/job/1".into(), "done".into()]);
            let at = at.index(bytes.len());

            prop_assert!(read_message(&mut &bytes[..at]).is_err());
            bytes[at] = byte;
            let _ = read_message(&mut bytes.as_slice());
        }
    }
}
