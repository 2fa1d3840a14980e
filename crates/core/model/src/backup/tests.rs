use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use crate::{
    BackupSchedule, BackupSecret, BackupTarget, Retention, S3Credentials, S3Options, TargetLocation,
    Timestamp,
};

fn location(address: &str, endpoint: Option<&str>) -> Option<TargetLocation> {
    let key = S3Credentials { access_key_id: "id".into(), secret_access_key: BackupSecret("hidden".into()) };
    let credentials = address.starts_with("s3:").then_some(key);
    let options = S3Options { credentials, endpoint: endpoint.map(Into::into), ..S3Options::default() };
    TargetLocation::parse(address, options).ok()
}

#[test]
fn target_is_a_bucket_with_credentials_or_an_absolute_path() {
    for (address, endpoint, expected) in [
        ("s3://b//prod/", Some("http://s3.test:9000/"), Some("s3://b/prod")),
        ("s3://b", None, Some("s3://b")),
        ("/mnt/b/", None, Some("/mnt/b")),
        ("s3://b/../c", None, None),
        ("s3://id:key@b", None, None),
        ("s3://b", Some("s3.test"), None),
        ("s3://b", Some("https://id:key@s3.test"), None),
        ("/mnt/b", Some("https://s3.test"), None),
        ("backups", None, None),
        ("/", None, None),
    ] {
        assert_eq!(location(address, endpoint).map(|it| it.to_string()).as_deref(), expected, "{address}");
    }
    assert!(TargetLocation::parse("s3://b", S3Options::default()).is_err());
}

#[test]
fn target_hides_its_secrets_and_has_a_limited_size() {
    let target = |text: &str| BackupTarget::new(location("s3://b", None).unwrap(), BackupSecret(text.into()));

    assert!(!format!("{:?}", target("hidden")).contains("hidden"));
    assert_eq!(
        [0, 20, 64 << 10].map(|size| target(&"x".repeat(size)).validate().is_ok()),
        [false, true, false]
    );
}

#[test]
fn retention_needs_counts_within_the_limit() {
    for text in ["", "0", "0d", "7d 7d", "1001", "-1", "d", "7 days", "7D", "1d2w"] {
        assert!(text.parse::<Retention>().is_err(), "{text}");
    }
    assert_eq!("8w, 14d 24h 3".parse(), Ok(Retention::default()));
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn retention_survives_printing(text in "([0-9]{0,4}[hdwmyé]?[ ,]){0,4}") {
        if let Ok(keep) = text.parse::<Retention>() {
            prop_assert_eq!(keep.to_string().parse::<Retention>(), Ok(keep));
        }
    }

    #[test]
    fn location_survives_printing(address in "(s3://|/)?[ab./é@]{0,8}") {
        if let Some(parsed) = location(&address, None) {
            prop_assert_eq!(location(&parsed.to_string(), None), Some(parsed));
        }
    }

    #[test]
    fn default_schedule_is_due_at_the_next_midnight(time in 0..i64::MAX / 2) {
        let day = Timestamp::from_seconds(86_400).0;
        prop_assert_eq!(BackupSchedule::default().next_after(Timestamp(time)), Some(Timestamp((time / day + 1) * day)));
    }
}

#[test]
fn pause_has_a_limit() {
    for (text, is_valid) in [("1ms", true), ("5m", true), ("0s", false), ("301s", false)] {
        let labels =
            crate::ServiceLabels::from_iter([(label::BACKUP_MAX_PAUSE.for_volume("a.b"), text.to_owned())]);
        assert_eq!(labels.validate().is_ok(), is_valid, "{text}");
    }
}
