//! The key sequence that detaches from a container.

use anyhow::{Result, bail};

/// The default key sequence: ctrl-p, ctrl-q.
const DEFAULT: [u8; 2] = [16, 17];

/// A matcher for the detach key sequence.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct DetachKeys {
    sequence: Vec<u8>,
    /// The number of keys matched so far.
    matched: usize,
}

/// The result of matching typed bytes.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum KeyInput {
    /// Input for the container.
    Forward(Vec<u8>),
    /// Input for the container, after which the user detached.
    Detach(Vec<u8>),
}

impl DetachKeys {
    /// Parses a key sequence such as `ctrl-p,ctrl-q` or `ctrl-a,d`; an empty text is the default.
    pub(crate) fn parse(text: &str) -> Result<Self> {
        if text.is_empty() {
            return Ok(Self { sequence: DEFAULT.to_vec(), matched: 0 });
        }
        let mut sequence = Vec::new();
        for key in text.split(',') {
            match key.as_bytes() {
                [byte] => sequence.push(*byte),
                [b'c', b't', b'r', b'l', b'-', byte @ b'a'..=b'z'] => sequence.push(byte - b'a' + 1),
                [b'c', b't', b'r', b'l', b'-', byte @ (b'@' | b'['..=b'_')] => sequence.push(byte - b'@'),
                _ => bail!("invalid detach keys ({text}): Unknown character: '{key}'"),
            }
        }
        Ok(Self { sequence, matched: 0 })
    }

    /// Matches typed bytes. A partial match is held back until it is clear whether it is the detach key sequence.
    pub(crate) fn feed(&mut self, bytes: &[u8]) -> KeyInput {
        let mut forwarded = Vec::with_capacity(bytes.len());
        for byte in bytes {
            if *byte != self.sequence[self.matched] {
                forwarded.extend(&self.sequence[..self.matched]);
                self.matched = 0;
            }
            if *byte != self.sequence[self.matched] {
                forwarded.push(*byte);
                continue;
            }
            self.matched += 1;
            if self.matched == self.sequence.len() {
                self.matched = 0;
                return KeyInput::Detach(forwarded);
            }
        }
        KeyInput::Forward(forwarded)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn detach_key_parsing_matches_docker() {
        for (text, sequence) in [
            ("", &[16, 17][..]),
            ("ctrl-a", &[1]),
            ("ctrl-a,d", &[1, b'd']),
            ("ctrl-@,ctrl-[,ctrl-\\,ctrl-],ctrl-^,ctrl-_", &[0, 27, 28, 29, 30, 31]),
        ] {
            assert_eq!(DetachKeys::parse(text).unwrap().sequence, sequence, "{text}");
        }
        for bad in ["ctrl-", "ctrl-A", "aa", "a,", "ctrl-1"] {
            assert!(DetachKeys::parse(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn only_the_complete_key_sequence_detaches() {
        let feed_all = |pieces: &[&[u8]]| {
            let mut keys = DetachKeys::parse("").unwrap();
            let mut all = Vec::new();
            for chunk in pieces {
                match keys.feed(chunk) {
                    KeyInput::Forward(forwarded) => all.extend(forwarded),
                    KeyInput::Detach(forwarded) => {
                        all.extend(forwarded);
                        return (all, true);
                    }
                }
            }
            (all, false)
        };

        assert_eq!(feed_all(&[b"ls\n"]), (b"ls\n".to_vec(), false));
        assert_eq!(feed_all(&[b"a\x10\x11b"]), (b"a".to_vec(), true));
        assert_eq!(feed_all(&[b"\x10", b"\x11"]), (vec![], true));
        assert_eq!(feed_all(&[b"\x10", b"x"]), (b"\x10x".to_vec(), false));
        assert_eq!(feed_all(&[b"\x10\x10\x11"]), (b"\x10".to_vec(), true));
    }
}
