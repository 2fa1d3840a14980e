//! Conversion of metadata, durations and subnets.

use std::net::Ipv4Addr;
use std::time::Duration;

use model::{Meta, Subnet};

use crate::field::convert_number;
use crate::{Error, pb};

messages! {
    Meta { version, created_at, updated_at }
}

nested!(Duration as pb::Duration, Subnet as pb::Subnet);

impl From<&Duration> for pb::Duration {
    fn from(duration: &Duration) -> Self {
        Self { seconds: duration.as_secs(), nanoseconds: duration.subsec_nanos() }
    }
}

impl TryFrom<pb::Duration> for Duration {
    type Error = Error;

    fn try_from(duration: pb::Duration) -> Result<Self, Error> {
        let pb::Duration { seconds, nanoseconds } = duration;
        if nanoseconds >= 1_000_000_000 {
            return Err(Error::field("nanoseconds", format!("{nanoseconds} is a second or more")));
        }
        Ok(Self::new(seconds, nanoseconds))
    }
}

impl From<&Subnet> for pb::Subnet {
    fn from(subnet: &Subnet) -> Self {
        let Subnet { base, prefix } = subnet;
        Self { base: base.to_bits(), prefix: (*prefix).into() }
    }
}

impl TryFrom<pb::Subnet> for Subnet {
    type Error = Error;

    fn try_from(subnet: pb::Subnet) -> Result<Self, Error> {
        let pb::Subnet { base, prefix } = subnet;
        if prefix > 32 {
            return Err(Error::field("prefix", format!("{prefix} is more than 32")));
        }
        Ok(Self { base: Ipv4Addr::from_bits(base), prefix: convert_number(prefix, "prefix")? })
    }
}
