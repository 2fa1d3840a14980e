//! The messages of a manager as gRPC frames, built from parts that many sessions share.
//!
//! Concatenated Protocol Buffers decode as one message with the repeated fields of all. So items are encoded once, and
//! each session only adds a header.

use bytes::{BufMut, Bytes};
use prost::Message;

use crate::assignment::{AssignmentItem, ItemKey};
use crate::pb;

/// The tag of `ManagerMessage.assignment`: field 2, length-delimited.
const ASSIGNMENT_TAG: u8 = 2 << 3 | 2;
/// The size of the compression flag and the length before each gRPC message.
pub const PREFIX_BYTES: usize = 5;

/// Encodes a part of an assignment.
pub fn encode_items(put: &[AssignmentItem], removed: &[ItemKey]) -> Bytes {
    let (put, removed) =
        (put.iter().map(Into::into).collect(), removed.iter().map(|&key| key.into()).collect());
    pb::Assignment { sequence: 0, log_index: 0, put, removed }.encode_to_vec().into()
}

/// Returns the bytes that precede the results of [`encode_items`] in a frame.
pub fn assignment_header(sequence: u64, log_index: u64, parts: &[Bytes]) -> Bytes {
    let fields = pb::Assignment { sequence, log_index, put: Vec::new(), removed: Vec::new() }.encode_to_vec();
    let length = fields.len() + parts.iter().map(Bytes::len).sum::<usize>();
    let mut header = prefix(1 + prost::length_delimiter_len(length) + length);
    header.push(ASSIGNMENT_TAG);
    prost::encode_length_delimiter(length, &mut header).expect("a vector grows");
    header.extend(fields);
    header.into()
}

/// Returns the frame of a message.
pub fn frame(message: &impl Message) -> Bytes {
    let mut frame = prefix(message.encoded_len());
    message.encode(&mut frame).expect("a vector grows");
    frame.into()
}

/// Decodes a message without the prefix of its frame.
pub fn decode<M: Message + Default>(bytes: &[u8]) -> Result<M, prost::DecodeError> {
    M::decode(bytes)
}

fn prefix(message_bytes: usize) -> Vec<u8> {
    let mut prefix = Vec::with_capacity(32);
    prefix.put_u8(0);
    // Receivers refuse far smaller messages.
    prefix.put_u32(u32::try_from(message_bytes).unwrap_or(u32::MAX));
    prefix
}

#[cfg(test)]
mod tests {
    use model::TaskId;

    use super::*;
    use crate::assignment::Assignment;

    #[test]
    fn header_and_parts_equal_the_frame_of_the_whole_assignment() {
        // The lengths take one to three bytes.
        for count in [0, 1, 10, 1000] {
            let removed: Vec<_> = (0..count).map(|bits| ItemKey::Task(TaskId::from_bits(!bits))).collect();
            let mut parts: Vec<_> = removed.chunks(7).map(|keys| encode_items(&[], keys)).collect();
            parts.insert(0, assignment_header(3, 400, &parts));

            let whole = Assignment { sequence: 3, log_index: 400, put: Vec::new(), removed };
            let kind = Some(pb::manager_message::Kind::Assignment((&whole).into()));
            assert_eq!(parts.concat(), frame(&pb::ManagerMessage { kind }));
        }
    }
}
