//! The values of `--secret`, `--ssh`, `--build-context` and `--cache-from`.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::File;
use std::io::Read as _;
use std::os::unix::ffi::OsStringExt;
use std::path::PathBuf;

use anyhow::{Context as _, Result, bail};

use crate::context::is_url;
use crate::request::NamedContext;

/// Returns the build arguments that come from the environment without being named, as in buildx.
pub(crate) fn default_args() -> impl Iterator<Item = (String, String)> {
    let name = "SOURCE_DATE_EPOCH";
    std::env::var(name).ok().map(|value| (name.to_owned(), value)).into_iter()
}

/// Limit for a secret, as in BuildKit.
pub(crate) const SECRET_BYTES_MAX: usize = 500 << 10;

/// The fields of `KEY=VALUE,...` that have not been used yet.
#[derive(Default)]
pub(crate) struct Fields(BTreeMap<String, String>);

impl Fields {
    pub(crate) fn parse(text: &str) -> Result<Self> {
        let field = |field: &String| {
            let (key, value) =
                field.split_once('=').with_context(|| format!("write {field:?} as KEY=VALUE"))?;
            Ok((key.trim().to_ascii_lowercase(), value.to_owned()))
        };
        flags::text::split_commas(text)?.iter().map(field).collect::<Result<_>>().map(Self)
    }

    pub(crate) fn take(&mut self, key: &str) -> Option<String> {
        self.0.remove(key)
    }

    /// Refuses the remaining fields.
    pub(crate) fn finish(self) -> Result<()> {
        self.0.keys().next().map_or(Ok(()), |key| bail!("the key {key:?} is not supported: remove it"))
    }
}

/// Returns the id and the content of a secret. Without a source, the id names a variable, or else a file.
pub(crate) fn secret(
    text: &str,
    environment: impl Fn(&str) -> Option<OsString>,
) -> Result<(String, Vec<u8>)> {
    let mut fields = Fields::parse(text)?;
    let id = fields.take("id").filter(|id| !id.is_empty()).context("add id=ID")?;
    let (source, variable) = (fields.take("src").or_else(|| fields.take("source")), fields.take("env"));
    let is_variable = match fields.take("type").as_deref() {
        Some("env") => true,
        Some("file") => variable.is_some(),
        Some(_) => bail!("the type must be file or env"),
        None => variable.is_some() || (source.is_none() && environment(&id).is_some()),
    };
    fields.finish()?;
    let name = variable.or(source).unwrap_or_else(|| id.clone());
    if is_variable {
        return Ok((
            id,
            environment(&name).with_context(|| format!("the variable {name} is not set"))?.into_vec(),
        ));
    }
    let mut content = Vec::new();
    // One more byte lets the session refuse it.
    File::open(&name)
        .and_then(|file| file.take(SECRET_BYTES_MAX as u64 + 1).read_to_end(&mut content))
        .with_context(|| format!("read {name}"))?;
    Ok((id, content))
}

/// Parses `ID[=PATH,...]`.
pub(crate) fn ssh(text: &str) -> Result<(String, Vec<PathBuf>)> {
    let (id, paths) = flags::text::pair(text);
    if id.is_empty() {
        bail!("write default, or ID=SOCKET");
    }
    Ok((id, paths.split_terminator(',').map(PathBuf::from).collect()))
}

/// Parses `NAME=SOURCE`.
pub(crate) fn named_context(text: &str) -> Result<(String, NamedContext)> {
    let (name, source) = flags::text::pair(text);
    if name.is_empty() || source.is_empty() {
        bail!("write NAME=SOURCE");
    }
    // The daemon refuses unknown schemes.
    let is_remote = source.contains("://") || is_url(&source);
    Ok((name, if is_remote { NamedContext::Url(source) } else { NamedContext::Directory(source.into()) }))
}

/// Parses `IMAGE,...` or `type=registry,ref=IMAGE`.
pub(crate) fn cache_images(text: &str) -> Result<Vec<String>> {
    if !text.contains('=') {
        return Ok(text.split(',').map(str::to_owned).collect());
    }
    let mut fields = Fields::parse(text)?;
    match (fields.take("type").as_deref(), fields.take("ref")) {
        (Some("registry"), Some(image)) => fields.finish().map(|()| vec![image]),
        _ => bail!("only images can be a cache: write IMAGE, or type=registry,ref=IMAGE"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secrets_come_from_files_and_variables() {
        for (text, expected) in [
            ("id=TOKEN", "value"),
            ("id=a,env=TOKEN", "value"),
            ("type=env,id=a,src=TOKEN", "value"),
            ("id=TOKEN,source=Cargo.toml", "[package]"),
            ("id=Cargo.toml", "[package]"),
            ("type=file,id=TOKEN", "read TOKEN"),
            ("id=a,env=OTHER", "the variable OTHER is not set"),
            ("src=a", "add id=ID"),
            ("a", "write \"a\" as KEY=VALUE"),
            ("id=a,mode=1", "the key \"mode\""),
        ] {
            let found = match secret(text, |name| (name == "TOKEN").then(|| "value".into())) {
                Ok((_, content)) => String::from_utf8(content).unwrap(),
                Err(error) => error.to_string(),
            };

            assert!(found.starts_with(expected), "{text}: {found}");
        }
    }

    #[test]
    fn caches_are_images() {
        assert_eq!(cache_images("a,b:1").unwrap(), ["a", "b:1"]);
        assert_eq!(cache_images("type=registry,ref=a").unwrap(), ["a"]);
        assert!(cache_images("type=local,src=a").is_err());
    }
}
