//! Random routes and certificates.

use model::{
    AcmeAccount, Certificate, DnsRecord, FinalizedOrder, IssuedCertificate, LabelFormat, OrderFailure,
    Revocation, RevocationReason, RouteLabels, SecretData, Timestamp,
};
use proptest::collection::{btree_map, vec};
use proptest::prelude::*;
use proptest::sample::select;

use super::{labels, maybe, meta, service_id, text};
use crate::assignment::{AssignedCertificate, AssignedRoutes};

fn data() -> impl Strategy<Value = SecretData> {
    vec(any::<u8>(), 0..4).prop_map(SecretData)
}

pub(super) fn format() -> impl Strategy<Value = LabelFormat> {
    select(vec![LabelFormat::Drover, LabelFormat::Traefik])
}

pub(super) fn account() -> impl Strategy<Value = AcmeAccount> {
    let single = || {
        (text(), text(), data(), maybe(text())).prop_map(|(directory, email, credentials, contact_error)| {
            AcmeAccount { directory, email, credentials, contact_error, others: Vec::new() }
        })
    };
    (single(), vec(single(), 0..2)).prop_map(|(first, others)| AcmeAccount { others, ..first }).boxed()
}

fn time() -> impl Strategy<Value = Timestamp> {
    any::<i64>().prop_map(Timestamp)
}

fn issued() -> impl Strategy<Value = IssuedCertificate> {
    (data(), text(), time(), time(), time()).prop_map(
        |(pem, directory, not_before, not_after, received_at)| IssuedCertificate {
            pem,
            directory,
            not_before,
            not_after,
            received_at,
        },
    )
}

fn failure() -> impl Strategy<Value = OrderFailure> {
    (text(), any::<u32>(), time(), maybe(text())).prop_map(|(message, count, retry_at, rate_limited_by)| {
        OrderFailure { message, count, retry_at, rate_limited_by }
    })
}

pub(super) fn certificate() -> impl Strategy<Value = Certificate> {
    let record = (text(), text()).prop_map(|(name, value)| DnsRecord { name, value });
    let finalized = (text(), text(), data(), time()).prop_map(|(directory, url, key_pem, resume_until)| {
        FinalizedOrder { directory, url, key_pem, resume_until }
    });
    let reason = select(vec![RevocationReason::Unspecified, RevocationReason::KeyCompromise]);
    let revocation = (issued(), reason, maybe(failure())).prop_map(|(issued, reason, failure)| Revocation {
        issued,
        reason,
        failure,
    });
    let order =
        (maybe(text()), maybe(failure()), maybe(record), maybe(finalized), vec(issued(), 0..2)).boxed();
    (meta(), text(), maybe(issued()), order, any::<bool>(), vec(revocation, 0..2)).prop_map(
        |(meta, host, issued, order, is_renewal_requested, revocations)| {
            let (key_authorization, failure, dns_record, finalized, replaced) = order;
            Certificate {
                meta,
                issued,
                key_authorization,
                failure,
                dns_record,
                finalized,
                is_renewal_requested,
                revocations,
                replaced,
                ..Certificate::new(&host)
            }
        },
    )
}

pub(super) fn assigned_routes() -> impl Strategy<Value = AssignedRoutes> {
    let labels = (format(), labels(), any::<Option<u16>>()).prop_map(|(format, labels, default_port)| {
        RouteLabels { format, labels: labels.into(), default_port }
    });
    (service_id(), text(), labels, btree_map(text(), data(), 0..3), data()).prop_map(
        |(service, service_name, labels, secrets, definitions)| AssignedRoutes {
            service,
            service_name,
            labels,
            secrets,
            definitions,
            port_moves: vec![super::port_move(80)],
        },
    )
}

pub(super) fn assigned_certificate() -> impl Strategy<Value = AssignedCertificate> {
    (text(), maybe(data()), maybe(text())).prop_map(|(host, pem, key_authorization)| AssignedCertificate {
        host,
        pem,
        key_authorization,
    })
}
