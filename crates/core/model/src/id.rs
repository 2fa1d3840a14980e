//! Random 128-bit ids, written as 25 base36 characters as in Swarm.

use std::fmt;
use std::str::FromStr;

/// The length of a written id in characters.
const WIDTH: usize = 25;
/// The number of digits that fit into 64 bits.
const GROUP_WIDTH: usize = 12;
const GROUP_BASE: u128 = 36u128.pow(GROUP_WIDTH as u32);
const DIGITS: &[u8; 36] = b"0123456789abcdefghijklmnopqrstuvwxyz";

/// An error returned when a text is not a valid id.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0:?} is not an id: an id has 25 characters, digits and lower-case letters")]
pub struct NotAnId(pub String);

fn write(bits: u128, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    let mut text = [b'0'; WIDTH];
    let mut rest = bits;
    // Divisions of 128 bits are slow, so there is one for each group of digits.
    for digits in text.rchunks_mut(GROUP_WIDTH) {
        let mut group = (rest % GROUP_BASE) as u64;
        rest /= GROUP_BASE;
        for digit in digits.iter_mut().rev() {
            *digit = DIGITS[(group % 36) as usize];
            group /= 36;
        }
    }
    f.write_str(std::str::from_utf8(&text).expect("every digit is ASCII"))
}

fn read(text: &str) -> Result<u128, NotAnId> {
    let refuse = || NotAnId(text.chars().take(64).collect());
    if text.len() != WIDTH {
        return Err(refuse());
    }
    text.bytes().try_fold(0u128, |bits, byte| {
        let digit = match byte {
            b'0'..=b'9' => byte - b'0',
            b'a'..=b'z' => byte - b'a' + 10,
            _ => return Err(refuse()),
        };
        bits.checked_mul(36).and_then(|bits| bits.checked_add(digit.into())).ok_or_else(refuse)
    })
}

/// Returns the bits of an id that is derived from a name.
pub(crate) fn bits_of_name(name: &str) -> u128 {
    let digest = image_reference::Digest::of(name.as_bytes());
    u128::from_be_bytes(*digest.as_bytes().first_chunk().expect("a digest has at least 32 bytes"))
}

macro_rules! id {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        // The alignment of small integers avoids padding around ids, of which there are many.
        #[repr(Rust, packed(4))]
        pub struct $name(u128);

        impl $name {
            /// Creates an id from 128 random bits.
            pub const fn from_bits(bits: u128) -> Self {
                Self(bits)
            }

            /// Returns the 128 bits.
            pub const fn bits(self) -> u128 {
                self.0
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write(self.0, f)
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write(self.0, f)
            }
        }

        impl FromStr for $name {
            type Err = NotAnId;

            fn from_str(text: &str) -> Result<Self, NotAnId> {
                read(text).map(Self)
            }
        }
    };
}

id!(
    /// The id of a node.
    NodeId
);
id!(
    /// The id of a service.
    ServiceId
);
id!(
    /// The id of a release of a stack.
    ReleaseId
);
id!(
    /// The id of a task.
    TaskId
);
id!(
    /// The id of a network of the cluster.
    NetworkId
);
id!(
    /// The id of a secret or config.
    SecretId
);
id!(
    /// The id of an attachment of a standalone container to a network.
    AttachmentId
);
id!(
    /// The id of a manifest reference, derived from its name.
    ManifestReferenceId
);
id!(
    /// The id of a tag of the cluster, derived from its name.
    ImageTagId
);
id!(
    /// The id of the record of a stack, derived from its name.
    StackRecordId
);
id!(
    /// The id of a backup record, derived from its subject.
    BackupRecordId
);
id!(
    /// The id of a volume operation.
    VolumeOperationId
);
id!(
    /// The id of a standby.
    StandbyId
);
id!(
    /// The id of a certificate, derived from its host.
    CertificateId
);
id!(
    /// The id of one copy of a volume, which tells it from others of the same name.
    VolumeId
);
id!(
    /// The id of a volume binding, derived from the name of the volume.
    VolumeBindingId
);
id!(
    /// The id of a kept image, derived from its name.
    KeptImageId
);
id!(
    /// The id of the cluster.
    ClusterId
);

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn id_round_trips(bits in any::<u128>()) {
            let id = TaskId::from_bits(bits);

            prop_assert_eq!(id.to_string().len(), 25);
            prop_assert_eq!(id.to_string().parse::<TaskId>(), Ok(id));
        }

        #[test]
        fn text_order_is_bit_order(a in any::<u128>(), b in any::<u128>()) {
            prop_assert_eq!(a.cmp(&b), NodeId::from_bits(a).to_string().cmp(&NodeId::from_bits(b).to_string()));
        }
    }

    #[test]
    fn invalid_ids_are_refused() {
        for text in
            ["", "abc", "zzzzzzzzzzzzzzzzzzzzzzzzz", "ABCDEFGHIJKLMNOPQRSTUVWXY", "000000000000000000000000é"]
        {
            assert!(text.parse::<TaskId>().is_err(), "{text}");
        }
    }
}
