//! The build arguments that the builder itself sets or reads.

use std::collections::BTreeMap;

use image::Platform;

use crate::{Error, Protocol};

pub(crate) const SOURCE_DATE_EPOCH: &str = "SOURCE_DATE_EPOCH";
/// Separates the cache mounts of projects.
pub(crate) const CACHE_MOUNT_NAMESPACE: &str = "BUILDKIT_CACHE_MOUNT_NS";
pub(crate) const HOSTNAME: &str = "BUILDKIT_SANDBOX_HOSTNAME";
pub(crate) const KEEP_GIT_DIR: &str = "BUILDKIT_CONTEXT_KEEP_GIT_DIR";
/// Arguments that take effect without an `ARG`. Every image has an inline cache.
const BUILT_IN: &[&str] =
    &[SOURCE_DATE_EPOCH, CACHE_MOUNT_NAMESPACE, HOSTNAME, KEEP_GIT_DIR, "BUILDKIT_INLINE_CACHE"];
/// The end of the year 9999, the last that RFC 3339 has.
const SECONDS_MAX: i64 = 253_402_300_799;

/// Returns the arguments that describe the platform and the target stage.
pub(crate) fn automatic(platform: &Platform, target: Option<&str>) -> BTreeMap<String, String> {
    let mut args = BTreeMap::from([("TARGETSTAGE".to_owned(), target.unwrap_or("default").to_owned())]);
    for (prefix, platform) in [("TARGET", platform), ("BUILD", &Platform::host())] {
        args.insert(format!("{prefix}PLATFORM"), platform.to_string());
        args.insert(format!("{prefix}OS"), platform.os.clone());
        args.insert(format!("{prefix}ARCH"), platform.architecture.clone());
        args.insert(format!("{prefix}VARIANT"), platform.variant.clone().unwrap_or_default());
    }
    args
}

/// Parses the value of `SOURCE_DATE_EPOCH`. An empty one is none.
pub(crate) fn parse_epoch(text: &str) -> Result<Option<i64>, Error> {
    if text.is_empty() {
        return Ok(None);
    }
    let seconds = text.trim().parse().ok().filter(|seconds| (0..=SECONDS_MAX).contains(seconds));
    seconds.map(Some).ok_or_else(|| Error::InvalidEpoch(text.to_owned()))
}

/// Returns the warning about arguments that no `ARG` declares. Clients of BuildKit give the same arguments to many
/// targets, so they learn only of its options that have no effect here.
pub(crate) fn unused_warning(unused: &[String], protocol: Protocol) -> Option<String> {
    let is_reported = |name: &&str| {
        !BUILT_IN.contains(name) && (protocol == Protocol::Classic || name.starts_with("BUILDKIT_"))
    };
    let names: Vec<&str> = unused.iter().map(String::as_str).filter(is_reported).collect();
    (!names.is_empty()).then(|| format!("One or more build-args [{}] were not consumed", names.join(" ")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn epoch_is_a_number_of_seconds() {
        assert_eq!(["", "0", "17\r"].map(|text| parse_epoch(text).unwrap()), [None, Some(0), Some(17)]);
        for text in ["-1", "2024-01-01", "1700000000000"] {
            assert!(matches!(parse_epoch(text), Err(Error::InvalidEpoch(_))), "{text}");
        }
    }

    #[test]
    fn arguments_without_an_effect_are_reported() {
        let unused = ["A", "BUILDKIT_SYNTAX", SOURCE_DATE_EPOCH].map(str::to_owned);

        assert!(unused_warning(&unused, Protocol::Classic).unwrap().contains("[A BUILDKIT_SYNTAX]"));
        assert!(unused_warning(&unused, Protocol::BuildKit).unwrap().contains("[BUILDKIT_SYNTAX]"));
        assert_eq!(unused_warning(&unused[2..], Protocol::Classic), None);
    }
}
