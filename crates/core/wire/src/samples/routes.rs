//! Random routes and certificates.

use model::{
    AcmeAccount, Certificate, IssuedCertificate, LabelFormat, OrderFailure, RouteLabels, SecretData,
    Timestamp,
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
    select(vec![LabelFormat::Drover, LabelFormat::Traefik, LabelFormat::StrictTraefik])
}

pub(super) fn account() -> impl Strategy<Value = AcmeAccount> {
    (text(), text(), data()).prop_map(|(directory, email, credentials)| AcmeAccount {
        directory,
        email,
        credentials,
    })
}

pub(super) fn certificate() -> impl Strategy<Value = Certificate> {
    let time = || any::<i64>().prop_map(Timestamp);
    let issued = (data(), text(), time(), time()).prop_map(|(pem, directory, not_before, not_after)| {
        IssuedCertificate { pem, directory, not_before, not_after }
    });
    let failure = (text(), any::<u32>(), time(), maybe(text())).prop_map(
        |(message, count, retry_at, rate_limited_by)| OrderFailure {
            message,
            count,
            retry_at,
            rate_limited_by,
        },
    );
    (meta(), text(), maybe(issued), maybe(text()), maybe(failure)).prop_map(
        |(meta, host, issued, key_authorization, failure)| Certificate {
            meta,
            issued,
            key_authorization,
            failure,
            ..Certificate::new(&host)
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
