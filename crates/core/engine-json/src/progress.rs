//! Progress records of pulls, pushes and loads.

use serde::{Deserialize, Serialize};

use crate::omitempty::empty;

/// A progress record.
#[serde_with::apply(_ => #[serde(skip_serializing_if = "empty")])]
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Progress {
    /// A plain line of text.
    pub stream: String,
    /// The current operation.
    pub status: String,
    /// A progress bar as text.
    pub progress: String,
    #[serde(rename = "progressDetail")]
    pub progress_detail: Option<ProgressDetail>,
    /// The subject, such as a layer.
    pub id: String,
    /// The error; only in the last record.
    #[serde(rename = "errorDetail")]
    pub error_detail: Option<ErrorDetail>,
    /// The message of the error.
    pub error: String,
    /// Data for programs, such as the result of a push; it is not shown to users.
    pub aux: Option<Aux>,
}

/// Data for programs in a progress record.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum Aux {
    Built(Built),
    Pushed(Pushed),
    /// The progress of a build in the protocol of BuildKit: a `StatusResponse` in base64.
    Trace(String),
}

/// The result of a build.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Built {
    /// The ID of the image.
    #[serde(rename = "ID")]
    pub id: String,
}

/// The result of a push.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Pushed {
    pub tag: String,
    /// The digest of the manifest.
    pub digest: String,
    /// The size of the manifest in bytes.
    pub size: u64,
}

/// The progress in bytes.
#[serde_with::apply(_ => #[serde(skip_serializing_if = "empty")])]
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ProgressDetail {
    pub current: u64,
    pub total: u64,
}

/// An error in a progress record.
#[serde_with::apply(_ => #[serde(skip_serializing_if = "empty")])]
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ErrorDetail {
    /// A code, which is rarely set.
    pub code: i64,
    /// The message for the user.
    pub message: String,
}

impl Progress {
    /// Creates a record without a subject.
    pub fn status(status: impl Into<String>) -> Self {
        Self { status: status.into(), ..Self::default() }
    }

    /// Creates a record with a plain line of text.
    pub fn stream(line: impl Into<String>) -> Self {
        Self { stream: line.into(), ..Self::default() }
    }

    /// Creates the last record of a failed operation.
    pub fn error(message: impl Into<String>) -> Self {
        let message = message.into();
        Self {
            error_detail: Some(ErrorDetail { code: 0, message: message.clone() }),
            error: message,
            ..Self::default()
        }
    }

    /// Encodes the record, with Docker's line break.
    pub fn to_line(&self) -> Vec<u8> {
        let mut line = serde_json::to_vec(self).expect("strings and numbers are always JSON");
        line.extend(b"\r\n");
        line
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn status_lines_match_docker() {
        let line = |progress: Progress| String::from_utf8(progress.to_line()).unwrap();

        assert_eq!(
            line(Progress {
                id: "abc".into(),
                progress_detail: Some(ProgressDetail::default()),
                ..Progress::status("Pulling fs layer")
            }),
            "{\"status\":\"Pulling fs layer\",\"progressDetail\":{},\"id\":\"abc\"}\r\n"
        );
        let aux = Aux::Pushed(Pushed { tag: "1".into(), digest: "sha256:ab".into(), size: 527 });
        let built =
            Progress { aux: Some(Aux::Built(Built { id: "sha256:ab".into() })), ..Progress::default() };
        assert_eq!(line(built), "{\"aux\":{\"ID\":\"sha256:ab\"}}\r\n");
        let pushed = Progress {
            progress_detail: Some(ProgressDetail::default()),
            aux: Some(aux),
            ..Progress::default()
        };
        assert_eq!(
            line(pushed),
            "{\"progressDetail\":{},\"aux\":{\"Tag\":\"1\",\"Digest\":\"sha256:ab\",\"Size\":527}}\r\n"
        );
        assert_eq!(line(Progress::error("x")), "{\"errorDetail\":{\"message\":\"x\"},\"error\":\"x\"}\r\n");
    }
}
