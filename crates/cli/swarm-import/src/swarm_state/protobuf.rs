//! The wire format of Protocol Buffers. prost discards unknown fields, which an import must report.

use crate::swarm_state::Corruption;

/// The value of a field.
#[derive(Clone, Copy)]
pub enum Wire<'a> {
    Absent,
    Varint(u64),
    Fixed(&'a [u8]),
    Bytes(&'a [u8]),
}

impl<'a> Wire<'a> {
    pub fn number(self) -> Result<u64, Corruption> {
        match self {
            Self::Absent => Ok(0),
            Self::Varint(number) => Ok(number),
            Self::Fixed(_) | Self::Bytes(_) => Err(Corruption::Malformed),
        }
    }

    pub fn bytes(self) -> Result<&'a [u8], Corruption> {
        match self {
            Self::Absent => Ok(&[]),
            Self::Bytes(bytes) => Ok(bytes),
            Self::Varint(_) | Self::Fixed(_) => Err(Corruption::Malformed),
        }
    }

    pub fn float(self) -> Result<f32, Corruption> {
        match self {
            Self::Absent => Ok(0.0),
            Self::Fixed(bytes) => bytes.try_into().map(f32::from_le_bytes).map_err(|_| Corruption::Malformed),
            Self::Varint(_) | Self::Bytes(_) => Err(Corruption::Malformed),
        }
    }

    pub fn text(self) -> Result<&'a str, Corruption> {
        str::from_utf8(self.bytes()?).map_err(|_| Corruption::Malformed)
    }
}

/// The unread fields of a message.
pub struct Fields<'a>(pub &'a [u8]);

impl<'a> Fields<'a> {
    /// Returns the number and the value of the next field.
    pub fn read(&mut self) -> Result<Option<(u64, Wire<'a>)>, Corruption> {
        if self.0.is_empty() {
            return Ok(None);
        }
        let tag = self.varint()?;
        let value = match tag & 7 {
            _ if tag >> 3 == 0 => return Err(Corruption::Malformed),
            0 => Wire::Varint(self.varint()?),
            1 => Wire::Fixed(self.take(8)?),
            2 => Wire::Bytes(self.varint().and_then(|length| self.take(length))?),
            5 => Wire::Fixed(self.take(4)?),
            _ => return Err(Corruption::Malformed),
        };
        Ok(Some((tag >> 3, value)))
    }

    fn varint(&mut self) -> Result<u64, Corruption> {
        let mut number = 0;
        let mut shift = 0;
        while let ([byte, rest @ ..], 0..64) = (self.0, shift) {
            self.0 = rest;
            number |= u64::from(byte & 0x7f) << shift;
            if *byte < 0x80 {
                return Ok(number);
            }
            shift += 7;
        }
        Err(Corruption::Malformed)
    }

    fn take(&mut self, length: u64) -> Result<&'a [u8], Corruption> {
        usize::try_from(length)
            .ok()
            .and_then(|length| self.0.split_off(..length))
            .ok_or(Corruption::Malformed)
    }
}

/// Returns the fields 1 to 4 of a message.
pub fn first_fields(message: &[u8]) -> Result<[Wire<'_>; 4], Corruption> {
    let mut values = [Wire::Absent; 4];
    let mut fields = Fields(message);
    while let Some((number, value)) = fields.read()? {
        if number <= 4 {
            values[number as usize - 1] = value;
        }
    }
    Ok(values)
}
