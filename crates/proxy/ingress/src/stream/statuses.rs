//! Reads the statuses of HTTP/1 in a stream that is relayed unchanged. Pure.
//!
//! It follows no framing. A request begins with the first bytes of the client after a response, and a response with the first
//! bytes of the server after a request. Anything else ends the reading, so that other protocols cost one comparison.

use std::net::IpAddr;

use crate::http::source;

/// The position in the stream of one client.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum StatusReader {
    AwaitsRequest { client: IpAddr },
    AwaitsResponse { client: IpAddr, source: u32 },
    Off,
}

/// The first bytes of the server after a request.
pub(super) struct ResponseStart {
    pub source: u32,
    /// Absent for an interim response, and for another protocol.
    pub status: Option<u16>,
}

impl StatusReader {
    /// Takes the bytes of one read from the client. Returns the source of a request that begins there.
    pub(super) fn read_request(&mut self, bytes: &[u8]) -> Option<u32> {
        let Self::AwaitsRequest { client } = *self else { return None };
        *self = Self::Off;
        let (method, path) = http1::peek_request(bytes)?;
        let source = source(client, method, path);
        *self = Self::AwaitsResponse { client, source };
        Some(source)
    }

    /// Takes the bytes of one read from the server.
    pub(super) fn read_response(&mut self, bytes: &[u8]) -> Option<ResponseStart> {
        let Self::AwaitsResponse { client, source } = *self else { return None };
        let status = http1::peek_status(bytes);
        match status {
            Some(200..) => *self = Self::AwaitsRequest { client },
            Some(101) | None => *self = Self::Off,
            Some(_) => {}
        }
        Some(ResponseStart { source, status: status.filter(|status| *status >= 200) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Reads are separated by `|`, and those from the client begin with `>`.
    #[test]
    fn only_the_first_line_of_a_response_to_a_request_has_a_status() {
        for (reads, expected) in [
            (">GET / HTTP/1.1|HTTP/1.1 200 OK|body|>GET /a HTTP/1.1|HTTP/1.0 500 Error", vec![200, 500]),
            (">GET / HTTP/1.1|HTTP/1.1 200 OK|HTTP/1.1 500 in the body", vec![200]),
            (">POST / HTTP/1.1|HTTP/1.1 100 Continue|>body|HTTP/1.1 503 Busy", vec![503]),
            (">GET / HTTP/1.1|HTTP/1.1 101 Switching|>GET / HTTP/1.1|HTTP/1.1 500 Error", vec![]),
            (">GET key|$3|>GET key|HTTP/1.1 500 Error", vec![]),
            (">PRI * HTTP/2.0|HTTP/1.1 505 Unsupported", vec![]),
            (">GET / HTTP/1.1|HTTP/1.1 5", vec![]),
        ] {
            let mut reader = StatusReader::AwaitsRequest { client: IpAddr::from([127, 0, 0, 1]) };
            let mut statuses: Vec<u16> = Vec::new();

            for read in reads.split('|') {
                match read.strip_prefix('>') {
                    Some(request) => _ = reader.read_request(request.as_bytes()),
                    None => {
                        statuses.extend(reader.read_response(read.as_bytes()).and_then(|start| start.status))
                    }
                }
            }

            assert_eq!(statuses, expected, "{reads}");
        }
    }
}
