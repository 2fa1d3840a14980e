//! Conversion of the DNS names of the cluster.

use std::net::IpAddr;

use model::{AddressRecord, DnsName, DnsStatus, Timestamp};

use crate::field::convert_addresses;
use crate::{Error, pb};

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

pub(super) fn entry(message: pb::DnsName) -> Result<(String, DnsName), Error> {
    let pb::DnsName { name, secret, is_current, is_suspended, failing_since, failure, records, foreign } =
        message;
    let status = match failing_since {
        Some(since) => DnsStatus::Failing { since: Timestamp(since), message: failure },
        None if is_current => DnsStatus::Current,
        None if is_suspended => DnsStatus::Suspended,
        None => DnsStatus::Pending,
    };
    let records = records.into_iter().map(record).collect::<Result<_, _>>()?;
    let foreign = convert_addresses(&foreign, "dns_names.foreign")?.into_iter().collect();
    Ok((name, DnsName { secret, status, records, foreign }))
}

impl From<(&IpAddr, &AddressRecord)> for pb::AddressRecord {
    fn from((address, record): (&IpAddr, &AddressRecord)) -> Self {
        let AddressRecord { ttl_seconds, cached_until, serving_since, failures } = *record;
        Self {
            address: address.to_string(),
            ttl_seconds,
            cached_until: cached_until.0,
            serving_since: serving_since.map(|time| time.0),
            failures,
        }
    }
}

fn record(message: pb::AddressRecord) -> Result<(IpAddr, AddressRecord), Error> {
    let pb::AddressRecord { address, ttl_seconds, cached_until, serving_since, failures } = message;
    let invalid = |_| Error::field("dns_names.records", format!("{address:?} is not an address"));
    let (cached_until, serving_since) = (Timestamp(cached_until), serving_since.map(Timestamp));
    Ok((
        address.parse().map_err(invalid)?,
        AddressRecord { ttl_seconds, cached_until, serving_since, failures },
    ))
}
