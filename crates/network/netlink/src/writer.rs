//! Encoder of netlink attributes.

const NLA_F_NESTED: u16 = 0x8000;

/// A writer of netlink attributes.
pub(crate) struct AttributeWriter<'a> {
    pub(crate) buffer: &'a mut Vec<u8>,
}

impl AttributeWriter<'_> {
    pub(crate) fn bytes(&mut self, kind: u16, value: &[u8]) {
        self.buffer.extend(((value.len() + 4) as u16).to_ne_bytes());
        self.buffer.extend(kind.to_ne_bytes());
        self.buffer.extend(value);
        pad(self.buffer);
    }

    pub(crate) fn text(&mut self, kind: u16, value: &str) {
        let mut bytes = value.as_bytes().to_vec();
        bytes.push(0);
        self.bytes(kind, &bytes);
    }

    pub(crate) fn nest(&mut self, kind: u16, fill: impl FnOnce(&mut AttributeWriter<'_>)) {
        let start = self.buffer.len();
        self.buffer.extend([0, 0]);
        self.buffer.extend((kind | NLA_F_NESTED).to_ne_bytes());
        fill(&mut AttributeWriter { buffer: self.buffer });
        let length = (self.buffer.len() - start) as u16;
        self.buffer[start..start + 2].copy_from_slice(&length.to_ne_bytes());
    }
}

fn pad(buffer: &mut Vec<u8>) {
    buffer.resize(buffer.len().next_multiple_of(4), 0);
}
