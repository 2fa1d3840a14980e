//! Detach keys: the key sequence that detaches a client without stopping the process.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;

use crate::Error;

const DELETE: u8 = 127;

/// A key sequence, such as `ctrl-p,ctrl-q`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DetachKeys(Vec<u8>);

impl Default for DetachKeys {
    fn default() -> DetachKeys {
        // ctrl-p, ctrl-q
        DetachKeys(vec![16, 17])
    }
}

impl DetachKeys {
    /// Parses Docker's notation; an empty text selects the default sequence.
    pub fn parse(text: &str) -> Result<DetachKeys, Error> {
        if text.is_empty() {
            return Ok(DetachKeys::default());
        }
        let keys: Option<Vec<u8>> = text.split(',').map(parse_key).collect();
        let refuse = || Error::invalid(format!("Invalid detach keys ({text}) provided"));
        keys.map(DetachKeys).ok_or_else(refuse)
    }

    /// Returns the bytes of the sequence in base64.
    pub fn to_base64(&self) -> String {
        BASE64_STANDARD.encode(&self.0)
    }
}

fn parse_key(text: &str) -> Option<u8> {
    if let [key] = text.as_bytes() {
        return Some(*key);
    }
    if text == "DEL" {
        return Some(DELETE);
    }
    let [key @ (b'@' | b'a'..=b'z' | b'['..=b'_')] = text.strip_prefix("ctrl-")?.as_bytes() else {
        return None;
    };
    // Control characters are the lower five bits of the key.
    Some(key & 0x1f)
}

/// Finds the key sequence in a stream of input, even if it is split over several reads.
#[derive(Debug)]
pub struct Scanner {
    keys: DetachKeys,
    /// The matched beginning of the sequence, which is withheld until the sequence is complete or broken off.
    withheld: Vec<u8>,
}

/// The result of scanning a piece of input.
#[derive(Debug, PartialEq, Eq)]
pub enum ScanResult {
    /// The input to forward.
    Forward(Vec<u8>),
    /// The key sequence is complete: the input to forward before detaching.
    Detach(Vec<u8>),
}

impl Scanner {
    /// Returns a scanner that has not matched anything yet.
    pub fn new(keys: DetachKeys) -> Scanner {
        Scanner { keys, withheld: Vec::new() }
    }

    /// Scans the next piece of input.
    pub fn scan(&mut self, input: &[u8]) -> ScanResult {
        let mut forwarded = Vec::with_capacity(input.len() + self.withheld.len());
        for byte in input {
            self.withheld.push(*byte);
            while !self.keys.0.starts_with(&self.withheld) {
                forwarded.push(self.withheld.remove(0));
            }
            if self.withheld.len() == self.keys.0.len() {
                return ScanResult::Detach(forwarded);
            }
        }
        ScanResult::Forward(forwarded)
    }

    /// Returns the withheld input. Called at the end of the input.
    pub fn take_withheld(&mut self) -> Vec<u8> {
        std::mem::take(&mut self.withheld)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_parsed_in_dockers_notation() {
        for (text, expected) in [
            ("", &[16, 17][..]),
            ("ctrl-p,ctrl-q", &[16, 17]),
            ("a", b"a"),
            ("ctrl-@,ctrl-[,ctrl-\\,ctrl-],ctrl-^,ctrl-_", &[0, 27, 28, 29, 30, 31]),
            ("x,DEL,Z", &[b'x', 127, b'Z']),
        ] {
            assert_eq!(DetachKeys::parse(text).unwrap().0, expected, "{text}");
        }
        for text in ["ctrl-", "ctrl-A", "ctrl-pp", "alt-x", "a,", "é"] {
            let error = DetachKeys::parse(text).unwrap_err();
            assert_eq!(error.message(), format!("Invalid detach keys ({text}) provided"));
        }
    }

    #[test]
    fn sequence_is_found_across_several_reads() {
        // P and Q are the key sequence; an exclamation mark stands for detaching.
        for (chunks, expected) in [
            (&["abc"][..], "abc"),
            (&["P", "Q"], "!"),
            (&["aPQb"], "a!"),
            (&["a", "P", "b"], "aPb"),
            (&["PPQ"], "P!"),
            (&["P", "P", "Q"], "P!"),
            (&["QP"], "QP"),
            (&["PaPQ"], "Pa!"),
        ] {
            let mut scanner = Scanner::new(DetachKeys::parse("P,Q").unwrap());
            let mut output = String::new();
            for chunk in chunks {
                match scanner.scan(chunk.as_bytes()) {
                    ScanResult::Forward(bytes) => output += &String::from_utf8(bytes).unwrap(),
                    ScanResult::Detach(bytes) => {
                        output += &format!("{}!", String::from_utf8(bytes).unwrap());
                        scanner.take_withheld();
                        break;
                    }
                }
            }
            output += &String::from_utf8(scanner.take_withheld()).unwrap();
            assert_eq!(output, expected, "{chunks:?}");
        }
    }
}
