//! Reads and changes a head that [`read_request`](crate::read_request) or [`read_response`](crate::read_response) has
//! written. Such a head needs no second parser: each field is one line `Name: value`.

use std::ops::Range;

use crate::fields::write_field;

const LINE_END: &[u8] = b"\r\n";

/// The head at the end of a buffer.
pub struct Head<'b> {
    buffer: &'b mut Vec<u8>,
    start: usize,
}

impl<'b> Head<'b> {
    /// Wraps the head that begins at `start`, and ends with the buffer.
    pub fn new(buffer: &'b mut Vec<u8>, start: usize) -> Head<'b> {
        Head { buffer, start }
    }

    /// Returns the method of a request.
    pub fn method(&self) -> &[u8] {
        self.buffer[self.start..].split(|byte| *byte == b' ').next().unwrap_or_default()
    }

    /// Returns the path and the query of a request.
    pub fn target(&self) -> &[u8] {
        &self.buffer[self.target_range()]
    }

    /// Replaces them. The new target must have no spaces and no control characters.
    pub fn set_target(&mut self, target: &[u8]) {
        let range = self.target_range();
        self.buffer.splice(range, target.iter().copied());
    }

    /// Returns the values of the fields with a name, in any case.
    pub fn values<'h>(&'h self, name: &'h str) -> impl Iterator<Item = &'h [u8]> {
        self.lines().skip(1).filter_map(move |line| value_of(line, name))
    }

    /// Adds a field. Its value must have no control characters.
    pub fn append(&mut self, name: &str, value: &[u8]) {
        self.buffer.truncate(self.buffer.len() - LINE_END.len());
        write_field(name, value, self.buffer);
        self.buffer.extend_from_slice(LINE_END);
    }

    /// Removes the fields with a name.
    pub fn remove(&mut self, name: &str) {
        if self.values(name).next().is_some() {
            let kept =
                self.lines().filter(|line| value_of(line, name).is_none()).collect::<Vec<_>>().concat();
            self.buffer.splice(self.start.., kept);
        }
    }

    /// Returns the names and values of all fields.
    pub fn fields(&self) -> impl Iterator<Item = (&str, &[u8])> {
        self.lines().skip(1).filter_map(split_field)
    }

    /// Removes the fields whose names are not accepted.
    pub fn retain(&mut self, mut is_kept: impl FnMut(&str) -> bool) {
        let mut lines = self.lines();
        let first = lines.next();
        let kept = lines.filter(|line| split_field(line).is_none_or(|(name, _)| is_kept(name)));
        let kept = first.into_iter().chain(kept).collect::<Vec<_>>().concat();
        self.buffer.splice(self.start.., kept);
    }

    fn lines(&self) -> impl Iterator<Item = &[u8]> {
        self.buffer[self.start..].split_inclusive(|byte| *byte == b'\n')
    }

    fn target_range(&self) -> Range<usize> {
        let mut lengths = self.buffer[self.start..].split(|byte| *byte == b' ').map(<[u8]>::len);
        let start = self.start + lengths.next().unwrap_or_default() + 1;
        start..start + lengths.next().unwrap_or_default()
    }
}

fn split_field(line: &[u8]) -> Option<(&str, &[u8])> {
    let (name, rest) = line.split_at(line.iter().position(|byte| *byte == b':')?);
    Some((str::from_utf8(name).ok()?, rest[1..].trim_ascii()))
}

fn value_of<'l>(line: &'l [u8], name: &str) -> Option<&'l [u8]> {
    let (found, rest) = line.split_at_checked(name.len())?;
    let value = rest.strip_prefix(b": ")?.strip_suffix(LINE_END)?;
    found.eq_ignore_ascii_case(name.as_bytes()).then_some(value)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn head_is_changed_behind_other_bytes() {
        let mut buffer =
            b"before GET /a/b?c HTTP/1.1\r\nCookie: a=1\r\nCookie2: x\r\ncookie: \r\n\r\n".to_vec();
        let mut head = Head::new(&mut buffer, 7);
        assert_eq!(head.values("COOKIE").collect::<Vec<_>>(), [b"a=1".as_slice(), b""]);
        assert_eq!(head.target(), b"/a/b?c");

        head.set_target(b"/b");
        head.remove("cookie");
        head.append("Vary", b"a");

        assert_eq!(buffer, b"before GET /b HTTP/1.1\r\nCookie2: x\r\nVary: a\r\n\r\n");
    }
}
