//! Versions of the Engine API.

use std::str::FromStr;

/// A version of the Engine API, such as 1.50.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, derive_more::Display)]
#[display("{major}.{minor}")]
pub struct ApiVersion {
    pub major: u16,
    pub minor: u16,
}

/// The error for an unsupported API version.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum InvalidVersion {
    /// The text is not a version.
    #[error("invalid API version {0:?}: expected MAJOR.MINOR such as {current}", current = ApiVersion::CURRENT)]
    Unreadable(String),
    /// The version is later than the latest supported one.
    #[error("client version {0} is too new. Maximum supported API version is {max}", max = ApiVersion::CURRENT)]
    TooNew(ApiVersion),
    /// The version is earlier than the earliest supported one.
    #[error(
        "client version {0} is too old. Minimum supported API version is {min}, please upgrade your client to a newer version",
        min = ApiVersion::MIN
    )]
    TooOld(ApiVersion),
}

impl ApiVersion {
    /// The latest supported version.
    pub const CURRENT: Self = Self::new(1, 54);
    /// The version of requests that name none, and of Drover's own clients. Every release of Drover serves it, and
    /// later versions lack fields that scripts read.
    pub const DEFAULT: Self = Self::new(1, 50);
    /// The earliest supported version.
    pub const MIN: Self = Self::new(1, 24);

    pub const fn new(major: u16, minor: u16) -> Self {
        Self { major, minor }
    }

    /// Returns the version, if it is supported.
    pub fn served(self) -> Result<Self, InvalidVersion> {
        if self > Self::CURRENT {
            return Err(InvalidVersion::TooNew(self));
        }
        if self < Self::MIN {
            return Err(InvalidVersion::TooOld(self));
        }
        Ok(self)
    }
}

impl FromStr for ApiVersion {
    type Err = InvalidVersion;

    fn from_str(text: &str) -> Result<Self, InvalidVersion> {
        let refuse = || InvalidVersion::Unreadable(text.chars().take(16).collect());
        let number = |digits: &str| {
            let plain = !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit());
            if plain { digits.parse().map_err(|_| refuse()) } else { Err(refuse()) }
        };
        let (major, minor) = text.split_once('.').ok_or_else(refuse)?;
        Ok(Self::new(number(major)?, number(minor)?))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_compare_by_number() {
        let version = |text: &str| text.parse::<ApiVersion>().and_then(ApiVersion::served);

        assert_eq!(version("1.54"), Ok(ApiVersion::CURRENT));
        assert!(
            version("1.9")
                .unwrap_err()
                .to_string()
                .contains("too old. Minimum supported API version is 1.24")
        );
        assert_eq!(
            version("1.55").unwrap_err().to_string(),
            "client version 1.55 is too new. Maximum supported API version is 1.54"
        );
        for bad in ["", "1", "1.", ".5", "1.x", "1.+5", "99999.1"] {
            assert!(matches!(version(bad), Err(InvalidVersion::Unreadable(_))), "{bad}");
        }
    }
}
