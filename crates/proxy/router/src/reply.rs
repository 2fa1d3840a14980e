//! Responses of the proxy itself.

/// A response with a text.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Reply {
    pub status: u16,
    /// A field beside the type and the length of the text.
    pub field: Option<(&'static str, Vec<u8>)>,
    pub text: String,
}

impl Reply {
    pub fn new(status: u16, text: impl Into<String>) -> Reply {
        Reply { status, field: None, text: text.into() }
    }

    /// Returns the reply to a request whose body is above the limit of its route.
    pub fn body_too_large() -> Reply {
        Reply::new(413, "the body of the request is above the limit of the route\n")
    }

    pub(crate) fn redirect(status: u16, location: Vec<u8>) -> Reply {
        Reply::new(status, "").with_field("Location", location)
    }

    pub fn with_field(self, name: &'static str, value: impl Into<Vec<u8>>) -> Reply {
        Reply { field: Some((name, value.into())), ..self }
    }
}
