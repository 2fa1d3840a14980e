//! Responses of the proxy itself.

use route::BudgetExceeded;

use crate::{FieldList, Fields};

/// A complete response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Reply {
    pub status: u16,
    /// All fields except those of the connection, and the length of the body.
    pub fields: FieldList,
    pub body: Vec<u8>,
}

impl Reply {
    pub fn new(status: u16, text: impl Into<String>) -> Reply {
        Reply { status, fields: FieldList::default(), body: text.into().into_bytes() }
            .with_field("Content-Type", "text/plain; charset=utf-8")
    }

    /// Returns the reply to a request whose body is above the limit of its route.
    pub fn body_too_large() -> Reply {
        Reply::new(413, "the body of the request is above the limit of the route\n")
    }

    pub(crate) fn redirect(status: u16, location: Vec<u8>) -> Reply {
        Reply::new(status, "").with_field("Location", location)
    }

    pub fn with_field(mut self, name: &str, value: impl AsRef<[u8]>) -> Reply {
        self.fields.append(name, value.as_ref());
        self
    }
}

impl From<BudgetExceeded> for Reply {
    fn from(error: BudgetExceeded) -> Reply {
        Reply::new(414, format!("{error}\n"))
    }
}
