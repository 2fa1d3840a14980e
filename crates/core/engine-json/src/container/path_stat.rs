//! File metadata in the header `X-Docker-Container-Path-Stat`.

use crate::Time;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Serialize};

/// The metadata of a file in a container.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct PathStat {
    /// The last component of the path.
    pub name: String,
    /// The size in bytes.
    pub size: i64,
    /// The mode in the encoding of Go's `fs.FileMode`: see [`PathStat::go_mode`].
    pub mode: u32,
    pub mtime: Time,
    /// The target of a symbolic link; empty for other files.
    #[serde(rename = "linkTarget")]
    pub link_target: String,
}

/// An error for an invalid `X-Docker-Container-Path-Stat` header.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("invalid X-Docker-Container-Path-Stat header: {0}")]
pub struct InvalidPathStat(String);

/// The setuid, setgid and sticky bits: in Unix, and in Go.
const SPECIAL_BITS: [(u32, u32); 3] = [(0o4000, 1 << 23), (0o2000, 1 << 22), (0o1000, 1 << 20)];
const S_IFMT: u32 = 0o170_000;
/// The file type bits: in Unix, and in Go. Go has none for regular files.
const FILE_TYPES: [(u32, u32); 6] = [
    (0o040_000, GO_DIRECTORY),
    (0o120_000, GO_SYMLINK),
    (0o010_000, 1 << 25),
    (0o140_000, 1 << 24),
    (0o060_000, GO_DEVICE),
    (0o020_000, GO_DEVICE | GO_CHARACTER_DEVICE),
];
const GO_DIRECTORY: u32 = 1 << 31;
const GO_SYMLINK: u32 = 1 << 27;
const GO_DEVICE: u32 = 1 << 26;
const GO_CHARACTER_DEVICE: u32 = 1 << 21;

impl PathStat {
    /// Converts `st_mode` to Go's `fs.FileMode`.
    pub fn go_mode(mode: u32) -> u32 {
        let kind = FILE_TYPES.iter().find(|(unix, _)| mode & S_IFMT == *unix).map_or(0, |(_, go)| *go);
        let special = SPECIAL_BITS.iter().filter(|(unix, _)| mode & unix != 0).map(|(_, go)| go);
        special.fold(kind | mode & 0o777, |mode, bit| mode | bit)
    }

    /// Returns `true` for a directory.
    pub fn is_directory(&self) -> bool {
        self.mode & GO_DIRECTORY != 0
    }

    /// Returns `true` for a symbolic link.
    pub fn is_symlink(&self) -> bool {
        self.mode & GO_SYMLINK != 0
    }

    /// Decodes the value of the header.
    pub fn from_header(header: &str) -> Result<Self, InvalidPathStat> {
        let json = STANDARD.decode(header).map_err(|error| InvalidPathStat(error.to_string()))?;
        crate::decode(&json).map_err(|error| InvalidPathStat(error.to_string()))
    }

    /// Encodes the value of the header.
    pub fn to_header(&self) -> String {
        STANDARD.encode(serde_json::to_vec(self).expect("strings and numbers are always JSON"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn modes_are_converted_to_go_file_modes() {
        for (unix, go) in [
            (0o100_644, 0o644),
            (0o040_755, GO_DIRECTORY | 0o755),
            (0o041_777, GO_DIRECTORY | 1 << 20 | 0o777),
            (0o104_755, 1 << 23 | 0o755),
            (0o120_777, GO_SYMLINK | 0o777),
            (0o020_666, GO_DEVICE | GO_CHARACTER_DEVICE | 0o666),
            (0o060_660, GO_DEVICE | 0o660),
        ] {
            assert_eq!(PathStat::go_mode(unix), go, "{unix:o}");
        }
    }

    #[test]
    fn header_has_dockers_format() {
        let stat = PathStat {
            name: "tmp".into(),
            size: 4096,
            mode: PathStat::go_mode(0o041_777),
            mtime: "2023-11-14T22:13:20Z".parse().unwrap(),
            link_target: String::new(),
        };

        let header = stat.to_header();

        assert_eq!(
            STANDARD.decode(&header).unwrap(),
            br#"{"name":"tmp","size":4096,"mode":2148532735,"mtime":"2023-11-14T22:13:20Z","linkTarget":""}"#
        );
        assert_eq!(PathStat::from_header(&header), Ok(stat));
        assert!(PathStat::from_header("!").is_err());
    }
}
