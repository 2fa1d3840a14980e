//! What becomes of the result of a build: `--output`, `--tag` and `--push`.

use std::path::PathBuf;

use anyhow::{Result, bail};
use flags::text::parse_bool;
use serde_json::{Value, json};

use crate::values::Fields;

#[derive(Debug, Clone, Default)]
pub(crate) struct Outputs {
    pub names: Vec<String>,
    pub is_pushed: bool,
    /// Without any, the image is stored.
    pub exporters: Vec<Exporter>,
}

#[derive(Debug, Clone)]
pub(crate) struct Exporter {
    pub destination: Destination,
    /// Whether `SOURCE_DATE_EPOCH` applies to the files of layers too.
    rewrites_times: bool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Destination {
    Image,
    Directory(PathBuf),
    Archive(PathBuf),
    Stdout,
    CacheOnly,
}

impl Outputs {
    /// Adds a value of `--output`.
    pub(crate) fn add(&mut self, text: &str) -> Result<()> {
        let is_path = !(text.starts_with("type=") || (text.contains(',') && text.contains('=')));
        let mut fields = if is_path { Fields::default() } else { Fields::parse(text)? };
        let (kind, path) = match is_path {
            true => (if text == "-" { "tar" } else { "local" }.to_owned(), Some(text.to_owned())),
            false => (fields.take("type").unwrap_or_default(), fields.take("dest")),
        };
        let destination = match (kind.as_str(), path.as_deref()) {
            ("local", None | Some("" | "-")) => {
                bail!("a directory is required: write type=local,dest=DIRECTORY")
            }
            ("local", Some(path)) => Destination::Directory(path.into()),
            ("tar", None | Some("-")) => Destination::Stdout,
            ("tar", Some(path)) => Destination::Archive(path.into()),
            ("cacheonly", None) => Destination::CacheOnly,
            ("docker" | "image" | "registry", None) => Destination::Image,
            ("docker" | "oci", _) => {
                bail!("images are not exported by a build: add --tag, and use `drover save`")
            }
            _ => bail!(
                "the type must be local or tar with dest, or docker, image, registry or cacheonly without"
            ),
        };
        let mut rewrites_times = false;
        if destination == Destination::Image {
            self.names
                .extend(fields.take("name").iter().flat_map(|names| names.split(',')).map(str::to_owned));
            let mut flag = |key| fields.take(key).map_or(Ok(false), |value| parse_bool(&value));
            self.is_pushed |= flag("push")? || kind == "registry";
            rewrites_times = flag("rewrite-timestamp")?;
        }
        if self.has(&destination) {
            bail!("another output has the same destination");
        }
        self.exporters.push(Exporter { destination, rewrites_times });
        fields.finish()
    }

    pub(crate) fn has(&self, destination: &Destination) -> bool {
        self.exporters.iter().any(|exporter| exporter.destination == *destination)
    }

    /// Stores the image in addition to other outputs.
    pub(crate) fn require_image(&mut self) {
        if !self.exporters.is_empty() && !self.has(&Destination::Image) {
            self.exporters.push(Exporter { destination: Destination::Image, rewrites_times: false });
        }
    }
}

impl Exporter {
    /// Returns an item of the parameter `outputs`.
    pub(crate) fn to_json(&self) -> Value {
        let kind = match self.destination {
            Destination::Image => "moby",
            Destination::Directory(_) => "local",
            Destination::Archive(_) | Destination::Stdout => "tar",
            Destination::CacheOnly => "cacheonly",
        };
        let attributes = if self.rewrites_times { json!({"rewrite-timestamp": "true"}) } else { json!({}) };
        json!({"Type": kind, "Attrs": attributes})
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn outputs_are_parsed_or_refused() {
        for (text, expected) in [
            ("out", r#"Directory("out")"#),
            ("a=b", r#"Directory("a=b")"#),
            ("-", "Stdout"),
            ("type=tar", "Stdout"),
            ("dest=a.tar,type=tar", r#"Archive("a.tar")"#),
            (r#"type=image,"name=a,b",push=true"#, r#"["a", "b"], is_pushed: true"#),
            ("type=registry", "is_pushed: true"),
            ("type=docker,rewrite-timestamp=true", "rewrites_times: true"),
            ("type=local", "a directory is required"),
            ("type=oci,dest=a", "drover save"),
            ("type=zip", "the type must be"),
            ("type=tar,push=true", r#"the key "push" is not supported"#),
        ] {
            let mut outputs = Outputs::default();

            let found = outputs.add(text).map_or_else(|error| error.to_string(), |()| format!("{outputs:?}"));

            assert!(found.contains(expected), "{text}: {found}");
        }
    }
}
