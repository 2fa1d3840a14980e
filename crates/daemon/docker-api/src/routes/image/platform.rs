//! The parameter `platform` of the routes for images and containers.

use builder::Platform;
use engine_json::OciPlatform;

use crate::ApiError;
use crate::request::{App, Query};

/// Operating systems, which a single word may name instead of an architecture.
const SYSTEMS: [&str; 4] = ["linux", "windows", "darwin", "freebsd"];

/// Returns the parameter `platform`; `None` if it is absent.
pub fn from_query(query: &Query) -> Result<Option<Platform>, ApiError> {
    let mut platforms = all_from_query(query, "platform")?;
    if platforms.len() > 1 {
        return Err(ApiError::bad_request("invalid value for \"platform\": give only one platform"));
    }
    Ok(platforms.pop())
}

/// Returns all values of a parameter as platforms.
pub fn all_from_query(query: &Query, name: &str) -> Result<Vec<Platform>, ApiError> {
    query.all(name).iter().filter(|text| !text.is_empty()).map(|text| parse(text)).collect()
}

/// Parses `os/architecture[/variant]`, one of the first two parts alone, or the JSON of an OCI platform.
fn parse(text: &str) -> Result<Platform, ApiError> {
    let text = if text.starts_with('{') {
        let OciPlatform { architecture, os, variant } = serde_json::from_str(text)
            .map_err(|error| ApiError::bad_request(format!("invalid platform {text}: {error}")))?;
        format!("{os}/{architecture}/{variant}").trim_end_matches('/').to_owned()
    } else {
        text.to_owned()
    };
    let os = text.to_ascii_lowercase();
    if SYSTEMS.contains(&os.as_str()) {
        return Ok(Platform { os, ..Platform::host() });
    }
    let text = if text.contains('/') { text } else { format!("linux/{text}") };
    text.parse().map_err(|error| ApiError::bad_request(format!("{error}")))
}

/// Refuses a request that names another platform than that of its image.
pub(super) fn check_image(app: &App, image: &str, query: &Query) -> Result<(), ApiError> {
    let Some(requested) = from_query(query)? else { return Ok(()) };
    let actual = app.backend.image_platform(image)?;
    if requested.can_run(&actual) {
        Ok(())
    } else {
        Err(ApiError::other_platform(image, &actual, &requested))
    }
}

/// Refuses a removal whose `platforms` do not include exactly that of the image.
pub(super) fn check_removal(app: &App, image: &str, query: &Query) -> Result<(), ApiError> {
    let requested = all_from_query(query, "platforms")?;
    let Some(first) = requested.first() else { return Ok(()) };
    let actual = app.backend.image_platform(image)?;
    let is_same = |platform: &Platform| platform.can_run(&actual) && actual.can_run(platform);
    if requested.iter().any(is_same) { Ok(()) } else { Err(ApiError::other_platform(image, &actual, first)) }
}

/// Checks the image of a new container. Returns a warning if no platform is requested and the image is not for this host.
pub(crate) fn check_creation(app: &App, image: &str, query: &Query) -> Result<Option<String>, ApiError> {
    let requested = from_query(query)?;
    // The engine reports a missing image, after the other errors of the request.
    let Ok(actual) = app.backend.image_platform(image) else { return Ok(None) };
    let host = Platform::host();
    match requested {
        Some(requested) if requested.accepts(&actual) => Ok(None),
        Some(requested) => Err(ApiError::other_platform(image, &actual, &requested)),
        None => Ok((!host.accepts(&actual)).then(|| {
            format!("the image is for {actual}, and this host is {host}: choose a platform with --platform")
        })),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Status;

    #[test]
    fn platforms_are_a_text_or_json() {
        let host = Platform::host().to_string();
        for (text, expected) in [
            ("linux/arm64", "linux/arm64"),
            ("aarch64", "linux/arm64"),
            ("Linux", host.as_str()),
            (r#"{"os":"linux"}"#, host.as_str()),
            (r#"{"architecture":"arm64","os":"linux"}"#, "linux/arm64"),
            (r#"{"architecture":"arm","os":"linux","variant":"v7"}"#, "linux/arm/v7"),
        ] {
            assert_eq!(parse(text).unwrap().to_string(), expected, "{text}");
        }
        for invalid in ["linux/", "{", "{}", r#"{"architecture":"arm"}"#, "a b"] {
            assert_eq!(parse(invalid).unwrap_err().status, Status::BadRequest, "{invalid}");
        }
    }
}
