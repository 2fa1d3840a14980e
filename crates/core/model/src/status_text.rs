//! Interned status messages of tasks.

use std::fmt;
use std::ops::Deref;
use std::sync::Arc;

use crate::ErrorDetail;

/// The most frequent messages. Messages that are not in the list work as well, but need more memory.
const INTERNED: [&str; 13] = [
    "",
    "created",
    "pending task scheduling",
    "scheduler assigned task to node",
    "scheduler confirmed task can run on preassigned node",
    "accepted",
    "preparing",
    "prepared",
    "starting",
    "started",
    "finished",
    "shutdown",
    "task: non-zero exit (1)",
];

/// A message in the status of a task. Frequent messages are interned, since there may be a million tasks; all others
/// are shared between the copies of a task.
#[derive(Clone, PartialEq, Eq)]
pub struct StatusText(Repr);

#[derive(Clone, PartialEq, Eq)]
enum Repr {
    /// The index in [`INTERNED`].
    Interned(u8),
    Shared(Arc<Message>),
}

#[derive(PartialEq, Eq)]
struct Message {
    text: Box<str>,
    detail: Option<Box<ErrorDetail>>,
}

impl StatusText {
    /// Returns the text of an error with its detail, which thus needs no memory in tasks without an error.
    pub fn with_detail(text: &str, detail: Option<ErrorDetail>) -> Self {
        match detail.map(Box::new) {
            None => Self::from(text),
            detail => Self(Repr::Shared(Arc::new(Message { text: text.into(), detail }))),
        }
    }

    /// Returns the detail of an error.
    pub fn detail(&self) -> Option<&ErrorDetail> {
        match &self.0 {
            Repr::Interned(_) => None,
            Repr::Shared(message) => message.detail.as_deref(),
        }
    }
}

impl<T: AsRef<str>> From<T> for StatusText {
    fn from(text: T) -> Self {
        let text = text.as_ref();
        match (0..).zip(INTERNED).find(|(_, common)| *common == text) {
            Some((index, _)) => Self(Repr::Interned(index)),
            None => Self(Repr::Shared(Arc::new(Message { text: text.into(), detail: None }))),
        }
    }
}

impl Default for StatusText {
    fn default() -> Self {
        Self::from("")
    }
}

impl Deref for StatusText {
    type Target = str;

    fn deref(&self) -> &str {
        match &self.0 {
            Repr::Interned(index) => INTERNED[usize::from(*index)],
            Repr::Shared(message) => &message.text,
        }
    }
}

impl PartialEq<str> for StatusText {
    fn eq(&self, other: &str) -> bool {
        **self == *other
    }
}

impl PartialEq<&str> for StatusText {
    fn eq(&self, other: &&str) -> bool {
        **self == **other
    }
}

impl fmt::Display for StatusText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self)
    }
}

impl fmt::Debug for StatusText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&**self, f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn status_text_round_trips_and_equals_only_itself() {
        let texts = INTERNED.into_iter().chain(["no suitable node", "Started", "start"]);
        let texts: Vec<&str> = texts.collect();

        for text in &texts {
            let status_text = StatusText::from(text);
            assert_eq!(&*status_text, *text);
            for other in &texts {
                let other_kept = StatusText::from(other);
                assert_eq!(status_text == other_kept, text == other, "{text} {other}");
            }
        }
        assert!(StatusText::default().is_empty());
        assert!(size_of::<StatusText>() <= 16);
    }
}
