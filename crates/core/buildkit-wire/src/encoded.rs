//! Messages whose type is known only at run time.

use bytes::{Buf, BufMut, Bytes};
use prost::encoding::{DecodeContext, WireType};
use prost::{DecodeError, Message};
use tonic::Status;

/// An encoded message. `FileSend.DiffCopy` needs it, since its type of messages depends on the exporter.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Encoded(pub Bytes);

impl Encoded {
    /// Encodes a message.
    pub fn of(message: &impl Message) -> Self {
        Self(message.encode_to_vec().into())
    }

    /// Decodes the message.
    pub fn parse<M: Message + Default>(self) -> Result<M, Status> {
        M::decode(self.0).map_err(|error| Status::invalid_argument(error.to_string()))
    }
}

impl Message for Encoded {
    fn encode_raw(&self, buffer: &mut impl BufMut) {
        buffer.put_slice(&self.0);
    }

    fn merge(&mut self, mut buffer: impl Buf) -> Result<(), DecodeError> {
        self.0 = buffer.copy_to_bytes(buffer.remaining());
        Ok(())
    }

    // Only called for a field of another message, which this type never is.
    fn merge_field(
        &mut self,
        tag: u32,
        wire_type: WireType,
        buffer: &mut impl Buf,
        context: DecodeContext,
    ) -> Result<(), DecodeError> {
        prost::encoding::skip_field(wire_type, tag, buffer, context)
    }

    fn encoded_len(&self) -> usize {
        self.0.len()
    }

    fn clear(&mut self) {
        self.0.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Packet;

    #[test]
    fn encoded_message_has_the_bytes_of_its_content() {
        let packet = Packet { id: 7, data: "text".into(), ..Packet::default() };

        let sent = Encoded::of(&packet).encode_to_vec();

        assert_eq!(sent, packet.encode_to_vec());
        assert_eq!(Encoded::decode(&sent[..]).unwrap().parse::<Packet>().unwrap(), packet);
    }
}
