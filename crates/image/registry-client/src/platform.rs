//! Platforms, and their compatibility.

use std::fmt;
use std::str::FromStr;

/// Architectures whose processors also run programs of another one, with its highest variant.
const COMPATIBLE_ARCHITECTURES: &[(&str, &str, Option<&str>)] =
    &[("amd64", "386", None), ("arm64", "arm", Some("v8"))];

/// The platform of an image: `os/architecture[/variant]`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Platform {
    pub os: String,
    /// The architecture as in Go's `GOARCH`: `amd64`, `arm64`, `arm`, …
    pub architecture: String,
    /// The variant of the architecture: `v7` of `arm`, `v8` of `arm64`.
    pub variant: Option<String>,
}

/// An error of parsing a platform.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("invalid platform {0:?}: expected os/architecture or os/architecture/variant")]
pub struct ParseError(String);

impl Platform {
    /// Returns the platform of this host.
    pub fn host() -> Self {
        let (architecture, variant) = match std::env::consts::ARCH {
            "x86_64" => ("amd64", None),
            "x86" => ("386", None),
            "aarch64" => ("arm64", Some("v8")),
            "arm" => ("arm", Some("v7")),
            "powerpc64" => ("ppc64le", None),
            other => (other, None),
        };
        Self { os: "linux".into(), architecture: architecture.into(), variant: variant.map(str::to_owned) }
    }

    /// Returns `true` unless the platform is empty, as in some configurations and indexes.
    pub fn is_known(&self) -> bool {
        !self.architecture.is_empty()
    }

    /// Returns `true` if `other` has the architecture of this platform, in a variant that runs here.
    pub fn can_run(&self, other: &Platform) -> bool {
        self.variant_distance(other).is_some()
    }

    /// Returns `true` if a pull for this platform may select an image for `other`, or if `other` is unknown.
    pub fn accepts(&self, other: &Platform) -> bool {
        !other.is_known() || self.distance(other).is_some()
    }

    /// Returns how well an image for `other` suits this platform, or `None` if it cannot run. 0 is an exact match; lower
    /// variants follow, then the levels of amd64 that this processor has, and then compatible architectures.
    pub(crate) fn distance(&self, other: &Platform) -> Option<u64> {
        self.distance_on(amd64_level(), other)
    }

    fn distance_on(&self, amd64_level: u8, other: &Platform) -> Option<u64> {
        if let Some(distance) = self.variant_distance(other) {
            return Some(distance.into());
        }
        // The lowest level is preferred, since other nodes may copy the image.
        if self.architecture == "amd64" && self.variant.is_none() {
            let processor = Self { variant: Some(format!("v{amd64_level}")), ..self.clone() };
            if processor.can_run(other) {
                return other.variant_level().map(u64::from);
            }
        }
        let (_, architecture, variant) =
            COMPATIBLE_ARCHITECTURES.iter().find(|(own, ..)| *own == self.architecture)?;
        let compatible = Self {
            os: self.os.clone(),
            architecture: (*architecture).to_owned(),
            variant: variant.map(str::to_owned),
        };
        Some((1 << u32::BITS) + u64::from(compatible.variant_distance(other)?))
    }

    /// Returns how far the variant of `other` is below this one, or `None` if it is above or of another architecture.
    fn variant_distance(&self, other: &Platform) -> Option<u32> {
        let is_same_architecture =
            normalize_architecture(&self.architecture) == normalize_architecture(&other.architecture);
        if !self.os.eq_ignore_ascii_case(&other.os) || !is_same_architecture {
            return None;
        }
        if self.variant == other.variant {
            return Some(0);
        }
        self.variant_level()?.checked_sub(other.variant_level()?)
    }

    /// Returns the variant as a number that can be compared: 802 for `v8.2`, 900 for `power9`.
    fn variant_level(&self) -> Option<u32> {
        let default = match normalize_architecture(&self.architecture).as_str() {
            "arm64" | "ppc64le" => "8",
            "arm" => "7",
            "riscv64" => "20",
            _ => "1",
        };
        let variant = self.variant.as_deref().filter(|text| !text.is_empty()).unwrap_or(default);
        let number =
            variant.trim_start_matches(|letter: char| letter.is_ascii_alphabetic()).trim_end_matches("u64");
        let (major, minor) = number.split_once('.').unwrap_or((number, "0"));
        Some(u32::from(major.parse::<u8>().ok()?) * 100 + u32::from(minor.parse::<u8>().ok()?))
    }
}

/// Returns the microarchitecture level of this processor, as the psABI of x86-64 defines it.
#[cfg(target_arch = "x86_64")]
fn amd64_level() -> u8 {
    macro_rules! has_all {
        ($($feature:tt),*) => { $(std::arch::is_x86_feature_detected!($feature))&&* };
    }
    let levels = [
        (2, has_all!("cmpxchg16b", "popcnt", "sse3", "ssse3", "sse4.1", "sse4.2")),
        (3, has_all!("avx", "avx2", "bmi1", "bmi2", "f16c", "fma", "lzcnt", "movbe")),
        (4, has_all!("avx512f", "avx512bw", "avx512cd", "avx512dq", "avx512vl")),
    ];
    levels.into_iter().take_while(|(_, is_supported)| *is_supported).last().map_or(1, |(level, _)| level)
}

#[cfg(not(target_arch = "x86_64"))]
fn amd64_level() -> u8 {
    1
}

/// Returns the name that Go has for an architecture.
fn normalize_architecture(name: &str) -> String {
    match name.to_ascii_lowercase().as_str() {
        "x86_64" | "x86-64" => "amd64",
        "i386" => "386",
        "aarch64" => "arm64",
        "armhf" => "arm",
        other => other,
    }
    .to_owned()
}

impl fmt::Display for Platform {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.os, self.architecture)?;
        match self.variant.as_deref() {
            Some(variant) if !variant.is_empty() => write!(f, "/{variant}"),
            Some(_) | None => Ok(()),
        }
    }
}

impl FromStr for Platform {
    type Err = ParseError;

    fn from_str(text: &str) -> Result<Self, ParseError> {
        let parts: Vec<&str> = text.split('/').collect();
        let is_word = |part: &&str| {
            !part.is_empty()
                && part.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_.-".contains(&byte))
        };
        if !parts.iter().all(is_word) {
            return Err(ParseError(text.to_owned()));
        }
        let (os, architecture, variant) = match parts.as_slice() {
            [os, architecture] => (os, architecture, None),
            [os, architecture, variant] => (os, architecture, Some((*variant).to_owned())),
            [] | [_] | [_, _, _, ..] => return Err(ParseError(text.to_owned())),
        };
        let architecture = normalize_architecture(architecture);
        Ok(Self { os: os.to_ascii_lowercase(), architecture, variant })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(host: &str, offered: &str, expected: Option<&str>) {
        let host: Platform = host.parse().unwrap();
        let rated =
            offered.split(' ').filter_map(|text| Some((host.distance_on(3, &text.parse().unwrap())?, text)));

        assert_eq!(rated.min().map(|(_, text)| text), expected, "{host} of {offered}");
    }

    #[test]
    fn nearest_platform_is_chosen() {
        check("linux/amd64", "linux/arm64 linux/amd64", Some("linux/amd64"));
        check("linux/amd64", "linux/arm64 windows/amd64 unknown/unknown", None);
        check("linux/arm64/v8", "linux/amd64 linux/arm64", Some("linux/arm64"));
        check("linux/arm64", "linux/arm64/v8", Some("linux/arm64/v8"));
        check("linux/arm/v7", "linux/arm/v5 linux/arm/v6", Some("linux/arm/v6"));
        check("linux/arm/v6", "linux/arm/v7 linux/arm/v5", Some("linux/arm/v5"));
        check("linux/amd64", "linux/amd64/v3 linux/amd64", Some("linux/amd64"));
        check("linux/arm64/v8", "linux/arm64/v9 linux/arm64/v8.2 linux/arm64/v8.0", Some("linux/arm64/v8.0"));
        check("linux/ppc64le", "linux/ppc64le/power9 linux/ppc64le/power8", Some("linux/ppc64le/power8"));
        check("linux/riscv64", "linux/riscv64/rva20u64", Some("linux/riscv64/rva20u64"));
    }

    #[test]
    fn levels_of_amd64_are_chosen_up_to_that_of_the_processor() {
        check("linux/amd64", "linux/386 linux/amd64/v3 linux/amd64/v2", Some("linux/amd64/v2"));
        check("linux/amd64", "linux/amd64/v4 windows/amd64/v2", None);
        check("linux/amd64/v1", "linux/amd64/v2", None);
    }

    #[test]
    fn compatible_architecture_is_the_last_choice() {
        check("linux/amd64", "linux/arm64 linux/386", Some("linux/386"));
        check("linux/amd64/v3", "linux/386 linux/amd64", Some("linux/amd64"));
        check("linux/arm64", "linux/arm/v6 linux/arm/v7 linux/386", Some("linux/arm/v7"));
        check("linux/386", "linux/amd64", None);
    }

    #[test]
    fn invalid_platforms_are_refused() {
        for text in ["", "linux", "linux/", "/amd64", "a/b/c/d", "linux/am d64"] {
            assert!(text.parse::<Platform>().is_err(), "{text}");
        }
    }
}
