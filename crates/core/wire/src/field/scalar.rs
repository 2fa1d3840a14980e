//! Fields with a single value.

use std::net::{IpAddr, Ipv4Addr};
use std::num::NonZeroU32;

use bytes::Bytes;
use model::{Labels, SecretData, SpecVersion, Timestamp, UnlockKey, Version};

use super::{Field, convert_number};
use crate::Error;

/// Implements [`Field`] for types that are the same in messages.
macro_rules! unchanged {
    ($($type:ty),*) => {$(
        impl Field<$type> for $type {
            fn encode(&self) -> $type {
                Clone::clone(self)
            }

            fn decode(value: $type) -> Result<Self, Error> {
                Ok(value)
            }
        }
    )*};
}

unchanged!(bool, i32, i64, u32, u64, String, Labels);

/// Implements [`Field`] for tuple structs that are encoded as their only field.
macro_rules! newtypes {
    ($($name:ident as $encoded:ty),*) => {$(
        impl Field<$encoded> for $name {
            fn encode(&self) -> $encoded {
                Clone::clone(&self.0).into()
            }

            fn decode(value: $encoded) -> Result<Self, Error> {
                Ok(Self(value.into()))
            }
        }
    )*};
}

newtypes!(Timestamp as i64, Version as u64, SpecVersion as u32, UnlockKey as String, SecretData as Bytes);

/// Implements [`Field`] for numbers with a smaller range than `u32`, the smallest type of Protocol Buffers.
macro_rules! small_numbers {
    ($($type:ty),*) => {$(
        impl Field<u32> for $type {
            fn encode(&self) -> u32 {
                (*self).into()
            }

            fn decode(number: u32) -> Result<Self, Error> {
                convert_number(number, "")
            }
        }
    )*};
}

small_numbers!(u8, u16, NonZeroU32);

impl Field<u32> for Option<NonZeroU32> {
    fn encode(&self) -> u32 {
        self.map_or(0, NonZeroU32::get)
    }

    fn decode(number: u32) -> Result<Self, Error> {
        Ok(NonZeroU32::new(number))
    }
}

impl Field<Bytes> for Vec<u8> {
    fn encode(&self) -> Bytes {
        self.clone().into()
    }

    fn decode(bytes: Bytes) -> Result<Self, Error> {
        Ok(bytes.into())
    }
}

impl Field<u32> for Ipv4Addr {
    fn encode(&self) -> u32 {
        self.to_bits()
    }

    fn decode(bits: u32) -> Result<Self, Error> {
        Ok(Self::from_bits(bits))
    }
}

impl Field<String> for IpAddr {
    fn encode(&self) -> String {
        self.to_string()
    }

    fn decode(text: String) -> Result<Self, Error> {
        text.parse().map_err(|_| Error::value(format!("{text:?} is not an address")))
    }
}
