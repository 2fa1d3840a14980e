//! Forwards interim responses (1xx) to an HTTP/2 client.

use http::{Response, StatusCode};

use super::responder::Responder;

/// The size of a field besides its name and value (RFC 9113 §6.5.2).
const FIELD_OVERHEAD_BYTES: usize = 32;

/// The interim responses of one request, over all its attempts.
pub(super) struct InterimResponses<'r> {
    responder: &'r Responder,
    /// They are exempt from flow control, and would pile up for a client that does not read.
    allowed_bytes: usize,
    has_continued: bool,
}

impl<'r> InterimResponses<'r> {
    pub(super) fn new(responder: &'r Responder) -> InterimResponses<'r> {
        InterimResponses { responder, allowed_bytes: http1::RESPONSE_HEAD_BYTES_MAX, has_continued: false }
    }

    pub(super) fn forward(&mut self, response: Response<()>) {
        let is_forwarded = match response.status() {
            // Some clients send their body for each.
            StatusCode::CONTINUE => !std::mem::replace(&mut self.has_continued, true),
            StatusCode::SWITCHING_PROTOCOLS => false,
            _ => {
                let fields = response.headers().iter().map(|(name, value)| name.as_str().len() + value.len());
                let bytes = fields.sum::<usize>() + (1 + response.headers().len()) * FIELD_OVERHEAD_BYTES;
                self.allowed_bytes = self.allowed_bytes.saturating_sub(bytes);
                self.allowed_bytes > 0
            }
        };
        if is_forwarded {
            self.responder.send_interim(response);
        }
    }
}
