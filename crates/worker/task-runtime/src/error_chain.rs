//! Formatting of error chains for one line.

use std::error::Error;

/// Returns the message of an error, followed by those of its sources, separated by colons.
pub fn format(error: &dyn Error) -> String {
    let mut text = error.to_string();
    let mut cause = error.source();
    while let Some(error) = cause {
        text = format!("{text}: {error}");
        cause = error.source();
    }
    text
}
