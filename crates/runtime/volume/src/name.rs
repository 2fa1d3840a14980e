//! Validation and generation of volume names.

use rand::RngCore;

use crate::Error;

/// The allowed characters, as written in Docker's error message.
const ALPHABET: &str = "[a-zA-Z0-9][a-zA-Z0-9_.-]";
/// The maximum length of a file name (`NAME_MAX`).
const BYTES_MAX: usize = 255;

/// Validates a volume name, with Docker's error messages.
pub fn check(name: &str) -> Result<(), Error> {
    let invalid_name = |reason: String| Err(Error::InvalidName { name: name.to_owned(), reason });
    if name.len() == 1 {
        return invalid_name(
            "volume name is too short, names should be at least two alphanumeric characters".into(),
        );
    }
    let is_plain = |c: char| c.is_ascii_alphanumeric() || matches!(c, '_' | '.' | '-');
    if !name.starts_with(|c: char| c.is_ascii_alphanumeric()) || !name.chars().all(is_plain) {
        return invalid_name(format!(
            "{name:?} includes invalid characters for a local volume name, only {ALPHABET:?} are allowed. \
             If you intended to pass a host directory, use absolute path"
        ));
    }
    if name.len() > BYTES_MAX {
        return invalid_name(format!("volume name is too long, names may have {BYTES_MAX} characters"));
    }
    Ok(())
}

/// Returns a random name of 64 hexadecimal digits.
pub(crate) fn random_name() -> String {
    let mut bytes = [0; 32];
    rand::rng().fill_bytes(&mut bytes);
    hex::encode(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn volume_name_validation_matches_docker() {
        for name in ["mydata", "a1", "0_x.y-z", &random_name(), &"x".repeat(255)] {
            assert!(check(name).is_ok(), "{name}");
        }
        let cases = [
            ("a", "create a: volume name is too short, names should be at least two alphanumeric characters"),
            (
                "a/b",
                "create a/b: \"a/b\" includes invalid characters for a local volume name, only \
                 \"[a-zA-Z0-9][a-zA-Z0-9_.-]\" are allowed. If you intended to pass a host directory, use absolute path",
            ),
            (".hidden", "includes invalid characters"),
            ("..", "includes invalid characters"),
            ("", "includes invalid characters"),
            ("-x", "includes invalid characters"),
            ("ähm", "includes invalid characters"),
            (&"x".repeat(256), "too long"),
        ];
        for (name, expected) in cases {
            let text = check(name).unwrap_err().to_string();
            assert!(text.contains(expected), "{name}: {text}");
        }
        assert_eq!(random_name().len(), 64);
    }
}
