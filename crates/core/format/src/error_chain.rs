//! An error with its causes, as text.

use std::error::Error;

/// Returns the message of an error and those of its causes, separated by colons.
///
/// A cause is omitted if the text already contains it: many errors both print their source and return it.
pub fn error_chain(error: &dyn Error) -> String {
    let mut text = error.to_string();
    for cause in std::iter::successors(error.source(), |&cause| cause.source()) {
        let message = cause.to_string();
        if !is_repeated(&text, &message) {
            text.push_str(": ");
            text.push_str(&message);
        }
    }
    text
}

/// Returns `true` if a message is a part of the text by itself, rather than a piece of a name or a sentence.
fn is_repeated(text: &str, message: &str) -> bool {
    text.match_indices(message).any(|(start, _)| {
        let (before, after) = (&text[..start], &text[start + message.len()..]);
        (before.is_empty() || before.ends_with([' ', '(']))
            && (after.is_empty() || after.starts_with([':', ';', ',', ')']))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug, thiserror::Error)]
    #[error("{0}")]
    struct Failure(&'static str, #[source] Option<Box<Failure>>);

    fn chain(messages: &[&'static str]) -> String {
        let error = messages.iter().rfold(None, |cause, message| Some(Box::new(Failure(message, cause))));
        error_chain(&error.unwrap())
    }

    #[test]
    fn causes_follow_the_message() {
        assert_eq!(chain(&["pull web"]), "pull web");
        assert_eq!(chain(&["read /expired.pem", "expired"]), "read /expired.pem: expired");
        assert_eq!(chain(&["pull web", "write /a", "disk full"]), "pull web: write /a: disk full");
    }

    #[test]
    fn repeated_cause_appears_once() {
        assert_eq!(chain(&["write /a: disk full", "disk full"]), "write /a: disk full");
        assert_eq!(chain(&["connect (TLS) to a", "TLS", "expired"]), "connect (TLS) to a: expired");
    }
}
