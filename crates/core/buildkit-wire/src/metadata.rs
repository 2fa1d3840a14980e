//! The names of headers and of gRPC metadata, and the encoding of their values.

use percent_encoding::{NON_ALPHANUMERIC, percent_decode, utf8_percent_encode};
use tonic::metadata::{AsciiMetadataKey, AsciiMetadataValue, MetadataMap};

/// The id of a session, which its client chooses.
pub const SESSION_ID: &str = "x-docker-expose-session-uuid";
/// The key under which the daemon keeps the directories of a session.
pub const SHARED_KEY: &str = "x-docker-expose-session-sharedkey";
/// The build of a call of `LLBBridge`.
pub const BUILD_ID: &str = "buildkit-controlapi-buildid";
/// The directory that `FileSync.DiffCopy` reads.
pub const DIRECTORY: &str = "dir-name";
/// The paths that `FileSync.DiffCopy` reads, with the targets of their links.
pub const FOLLOW_PATHS: &str = "followpaths";
/// The patterns that `FileSync.DiffCopy` leaves out.
pub const EXCLUDE_PATTERNS: &str = "exclude-patterns";
/// Present if the caller of `FileSync.DiffCopy` reads compressed data; an extension of Drover.
pub const ACCEPTS_ZSTD: &str = "drover-accepts-zstd";
/// The position of the exporter that calls `FileSend.DiffCopy`.
pub const EXPORTER_ID: &str = "buildkit-attachable-exporter-id";
/// The agent of `SSH.ForwardAgent`.
pub const SSH_ID: &str = "buildkit.ssh.id";
/// The host of the URL of `Upload.Pull`.
pub const URL_HOST: &str = "urlhost";
/// The path of the URL of `Upload.Pull`.
pub const URL_PATH: &str = "urlpath";

/// Adds values. If one of them would not survive as a header, all are escaped as in a query, and marked as such.
pub fn append(metadata: &mut MetadataMap, key: &'static str, values: &[impl AsRef<str>]) {
    let is_plain = |text: &str| text.trim() == text && text.bytes().all(|byte| (b' '..=b'~').contains(&byte));
    let are_plain = values.iter().all(|value| is_plain(value.as_ref()));
    for value in values.iter().map(AsRef::as_ref) {
        let text = if are_plain {
            value.to_owned()
        } else {
            utf8_percent_encode(value, NON_ALPHANUMERIC).to_string()
        };
        metadata.append(key, text.parse().expect("printable ASCII is a valid value"));
    }
    if !are_plain {
        let marker: AsciiMetadataKey =
            format!("{key}-encoded").parse().expect("the suffix keeps a key valid");
        metadata.insert(marker, AsciiMetadataValue::from_static("1"));
    }
}

/// Returns the values that [`append`] added.
pub fn values(metadata: &MetadataMap, key: &str) -> Vec<String> {
    let is_encoded = metadata.contains_key(format!("{key}-encoded"));
    let decode = |value: &AsciiMetadataValue| {
        let text = String::from_utf8_lossy(value.as_bytes());
        if is_encoded {
            percent_decode(text.replace('+', " ").as_bytes()).decode_utf8_lossy().into_owned()
        } else {
            text.into_owned()
        }
    };
    metadata.get_all(key).iter().map(decode).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_text_survives_as_metadata() {
        for texts in [["a+b", "%41"], ["a+b %41", "ü"], ["line\r\nbreak", ""], [" a", "b "]] {
            let mut metadata = MetadataMap::new();

            append(&mut metadata, FOLLOW_PATHS, &texts);

            assert_eq!(values(&metadata, FOLLOW_PATHS), texts);
        }
    }
}
