//! Booleans.

/// An error in parsing a boolean. The text is Go's, as Docker prints it.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("strconv.ParseBool: parsing {text:?}: invalid syntax")]
pub struct Error {
    text: String,
}

/// Parses a boolean of a flag, a compose file or a label: the spellings of Go and of YAML, in any case.
pub fn parse(text: &str) -> Result<bool, Error> {
    match text.to_ascii_lowercase().as_str() {
        "true" | "t" | "yes" | "y" | "on" | "1" => Ok(true),
        "false" | "f" | "no" | "n" | "off" | "0" => Ok(false),
        _ => Err(Error { text: text.to_owned() }),
    }
}

/// Parses a boolean as Go's `strconv.ParseBool` does, for input whose grammar another program defines.
pub fn parse_go(text: &str) -> Result<bool, Error> {
    match text {
        "1" | "t" | "T" | "true" | "True" | "TRUE" => Ok(true),
        "0" | "f" | "F" | "false" | "False" | "FALSE" => Ok(false),
        _ => Err(Error { text: text.to_owned() }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spellings_of_go_are_a_subset() {
        for (texts, expected, in_go) in [
            ("1 t T true True TRUE", Some(true), Some(true)),
            ("0 f F false False FALSE", Some(false), Some(false)),
            ("yes Y On tRUE", Some(true), None),
            ("NO n off", Some(false), None),
            (" 2 01 none true\n", None, None),
        ] {
            for text in texts.split(' ') {
                assert_eq!((parse(text).ok(), parse_go(text).ok()), (expected, in_go), "{text:?}");
            }
        }
    }
}
