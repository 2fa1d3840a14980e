//! Conversion of the DNS names of the cluster.

use std::net::IpAddr;

use model::{AddressRecord, DnsName, DnsStatus, Timestamp};

use crate::field::decode;
use crate::{Error, pb};

entries! { AddressRecord { address: IpAddr => { ttl_seconds, cached_until, serving_since, failures } } }

impl From<(&String, &DnsName)> for pb::DnsName {
    fn from((name, DnsName { secret, status, records, foreign }): (&String, &DnsName)) -> Self {
        let (failing_since, failure) = match status {
            DnsStatus::Failing { since, message } => (Some(since.0), message.clone()),
            DnsStatus::Pending | DnsStatus::Current | DnsStatus::Suspended => (None, String::new()),
        };
        Self {
            name: name.clone(),
            secret: secret.clone(),
            is_current: *status == DnsStatus::Current,
            is_suspended: *status == DnsStatus::Suspended,
            failing_since,
            failure,
            records: records.iter().map(pb::AddressRecord::from).collect(),
            foreign: foreign.iter().map(IpAddr::to_string).collect(),
        }
    }
}

impl TryFrom<pb::DnsName> for (String, DnsName) {
    type Error = Error;

    fn try_from(message: pb::DnsName) -> Result<Self, Error> {
        let pb::DnsName { name, secret, is_current, is_suspended, failing_since, failure, records, foreign } =
            message;
        let status = match failing_since {
            Some(since) => DnsStatus::Failing { since: Timestamp(since), message: failure },
            None if is_current => DnsStatus::Current,
            None if is_suspended => DnsStatus::Suspended,
            None => DnsStatus::Pending,
        };
        let records = decode(records, "records")?;
        let foreign = decode(foreign, "foreign")?;
        Ok((name, DnsName { secret, status, records, foreign }))
    }
}
