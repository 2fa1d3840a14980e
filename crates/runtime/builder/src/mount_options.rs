//! The options of `RUN --mount`. Each takes effect or is refused. Pure.

use std::collections::BTreeMap;

use dockerfile::RunMount;

use crate::cache_directory::Sharing;

const SECRETS_DIRECTORY: &str = "/run/secrets";

/// A mount of `RUN`. Targets are relative to the working directory.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum MountSpec {
    /// Writes to one that is not read-only are discarded.
    Bind {
        target: String,
        source: MountSource,
        is_read_only: bool,
    },
    Cache(CacheSpec),
    /// A size of 0 is the default.
    Tmpfs {
        target: String,
        size_bytes: i64,
        is_read_only: bool,
    },
    /// It is a file, a variable or both.
    Secret {
        id: String,
        target: Option<String>,
        env: Option<String>,
        is_required: bool,
        permissions: FilePermissions,
    },
    Ssh {
        id: String,
        target: Option<String>,
        is_required: bool,
        permissions: FilePermissions,
    },
}

/// A mount whose content outlives the build.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct CacheSpec {
    pub(crate) target: String,
    pub(crate) id: Option<String>,
    pub(crate) sharing: Sharing,
    /// The content of a new directory.
    pub(crate) source: Option<MountSource>,
    pub(crate) permissions: FilePermissions,
    pub(crate) is_read_only: bool,
}

/// The files that a mount reads.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct MountSource {
    /// A stage, an image or a named context; `None` for the build context.
    pub(crate) from: Option<String>,
    pub(crate) path: String,
}

/// The mode and owner of a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct FilePermissions {
    pub(crate) mode: u32,
    pub(crate) uid: u32,
    pub(crate) gid: u32,
}

/// An invalid mount.
#[derive(Debug, thiserror::Error)]
pub(crate) enum OptionError {
    #[error("unknown mount type {0:?}: use bind, cache, tmpfs, secret or ssh")]
    UnknownType(String),
    #[error("a mount of type {kind} has no option {name:?}: use {known}")]
    Unknown { kind: String, name: String, known: String },
    #[error("invalid value {value:?} for {name} of the mount: use {expected}")]
    Invalid { name: &'static str, value: String, expected: &'static str },
    #[error("the mount has both {0} and {1}: remove one of them")]
    Conflict(&'static str, &'static str),
    #[error("the mount has no {0}")]
    Missing(&'static str),
}

impl MountSpec {
    pub(crate) fn parse(mount: &RunMount) -> Result<Self, OptionError> {
        let mut options = Options { unread: mount.options.clone(), known: Vec::new() };
        // What a final comma leaves.
        options.unread.remove("");
        let kind = options.text(&["type"])?.map_or("bind".to_owned(), |kind| kind.to_lowercase());
        let target = options.text(&["target", "dst", "destination"])?;
        let spec = match kind.as_str() {
            "bind" => Self::Bind {
                target: target.unwrap_or_else(|| ".".to_owned()),
                source: options.source()?,
                is_read_only: options.read_only()?.unwrap_or(true),
            },
            "cache" => Self::Cache(cache(target, &mut options)?),
            "tmpfs" => Self::Tmpfs {
                target: target.ok_or(OptionError::Missing("target"))?,
                size_bytes: options
                    .value(&["size"], "a size such as 64m", |text| format::size::parse(text).ok())?
                    .unwrap_or(0),
                is_read_only: options.read_only()?.unwrap_or(false),
            },
            "secret" => secret(target, &mut options)?,
            "ssh" => Self::Ssh {
                id: options.text(&["id"])?.unwrap_or_else(|| "default".to_owned()),
                target,
                is_required: options.boolean(&["required"])?.unwrap_or(false),
                permissions: options.permissions(0o600)?,
            },
            _ => return Err(OptionError::UnknownType(kind)),
        };
        match options.unread.into_keys().next() {
            Some(name) => Err(OptionError::Unknown { kind, name, known: options.known.join(", ") }),
            None => Ok(spec),
        }
    }

    pub(crate) fn source(&self) -> Option<&MountSource> {
        match self {
            Self::Bind { source, .. } => Some(source),
            Self::Cache(cache) => cache.source.as_ref(),
            Self::Tmpfs { .. } | Self::Secret { .. } | Self::Ssh { .. } => None,
        }
    }
}

fn cache(target: Option<String>, options: &mut Options) -> Result<CacheSpec, OptionError> {
    let sharing = options.value(&["sharing"], "shared, private or locked", |text| match text {
        "shared" => Some(Sharing::Shared),
        "private" | "locked" => Some(Sharing::Exclusive),
        _ => None,
    })?;
    let source = options.source()?;
    if source.from.is_none() && source.path != "/" {
        return Err(OptionError::Missing("from, which names the stage or image of its source"));
    }
    Ok(CacheSpec {
        target: target.ok_or(OptionError::Missing("target"))?,
        id: options.text(&["id"])?,
        sharing: sharing.unwrap_or(Sharing::Shared),
        source: source.from.is_some().then_some(source),
        permissions: options.permissions(0o755)?,
        is_read_only: options.read_only()?.unwrap_or(false),
    })
}

fn secret(target: Option<String>, options: &mut Options) -> Result<MountSpec, OptionError> {
    let last_name = |path: &str| path.rsplit('/').next().unwrap_or(path).to_owned();
    let id = options.text(&["id", "source", "src"])?.or_else(|| target.as_deref().map(last_name));
    let id = id.ok_or(OptionError::Missing("id"))?;
    let env = options.text(&["env"])?;
    if options.read_only()? == Some(false) {
        return Err(OptionError::Conflict("type=secret", "rw"));
    }
    Ok(MountSpec::Secret {
        target: target.or_else(|| env.is_none().then(|| format!("{SECRETS_DIRECTORY}/{}", last_name(&id)))),
        id,
        env,
        is_required: options.boolean(&["required"])?.unwrap_or(false),
        permissions: options.permissions(0o400)?,
    })
}

/// The options of a mount. Methods take the name of an option, followed by its aliases.
struct Options {
    unread: BTreeMap<String, String>,
    known: Vec<&'static str>,
}

impl Options {
    fn take(&mut self, names: &[&'static str]) -> Result<Option<String>, OptionError> {
        self.known.push(names[0]);
        let mut given = names.iter().filter_map(|name| Some((*name, self.unread.remove(*name)?)));
        match (given.next(), given.next()) {
            (Some((first, _)), Some((second, _))) => Err(OptionError::Conflict(first, second)),
            (first, _) => Ok(first.map(|(_, value)| value)),
        }
    }

    fn text(&mut self, names: &[&'static str]) -> Result<Option<String>, OptionError> {
        Ok(self.take(names)?.filter(|text| !text.is_empty()))
    }

    /// Parses a value in lower case.
    fn value<T>(
        &mut self,
        names: &[&'static str],
        expected: &'static str,
        parse: fn(&str) -> Option<T>,
    ) -> Result<Option<T>, OptionError> {
        let Some(value) = self.take(names)? else { return Ok(None) };
        parse(&value.to_lowercase()).map(Some).ok_or(OptionError::Invalid { name: names[0], value, expected })
    }

    fn boolean(&mut self, names: &[&'static str]) -> Result<Option<bool>, OptionError> {
        self.value(names, "true or false", |text| match text {
            "" => Some(true),
            text => format::boolean::parse_go(text).ok(),
        })
    }

    fn read_only(&mut self) -> Result<Option<bool>, OptionError> {
        match (self.boolean(&["ro", "readonly"])?, self.boolean(&["rw", "readwrite"])?) {
            (Some(ro), Some(rw)) if ro == rw => Err(OptionError::Conflict("ro", "rw")),
            (ro, rw) => Ok(ro.or(rw.map(|rw| !rw))),
        }
    }

    fn source(&mut self) -> Result<MountSource, OptionError> {
        let path = image::join_path("/", &self.text(&["source", "src"])?.unwrap_or_default());
        Ok(MountSource { from: self.text(&["from"])?, path })
    }

    fn permissions(&mut self, default_mode: u32) -> Result<FilePermissions, OptionError> {
        let mode = |text: &str| u32::from_str_radix(text, 8).ok().filter(|mode| *mode <= 0o7777);
        Ok(FilePermissions {
            mode: self.value(&["mode"], "an octal number such as 0755", mode)?.unwrap_or(default_mode),
            uid: self.value(&["uid"], "a number", |text| text.parse().ok())?.unwrap_or(0),
            gid: self.value(&["gid"], "a number", |text| text.parse().ok())?.unwrap_or(0),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::BuildRequest;
    use crate::plan::tests::plan;

    fn parse(options: &str) -> Result<MountSpec, String> {
        let plan = plan(&format!("FROM a\nRUN --mount={options} true"), &BuildRequest::default());
        plan.map(|plan| plan.stages[&0].steps[0].mounts[0].0.clone()).map_err(|error| error.message())
    }

    #[test]
    fn defaults_and_aliases_match_the_reference() {
        for (short, long) in [
            ("type=bind", "dst=.,src=/,readonly=True,"),
            ("rw", "ro=false"),
            ("type=cache,dst=/a", "type=CACHE,target=/a,sharing=shared,mode=755,uid=0,gid=0,rw"),
            ("type=tmpfs,dst=/a,size=64m", "type=tmpfs,dst=/a,size=67108864"),
            ("type=secret,id=a", "type=secret,dst=/run/secrets/a,mode=0400,required=false"),
            ("type=ssh,required", "type=ssh,id=default,mode=0600,required=true"),
        ] {
            assert_eq!(parse(short).unwrap(), parse(long).unwrap());
        }
        assert!(matches!(parse("type=secret,id=a,env=A"), Ok(MountSpec::Secret { target: None, .. })));
    }

    #[test]
    fn options_without_an_effect_are_refused_with_their_line() {
        for (options, expected) in [
            ("type=cache,dst=/a,shring=locked", "no option \"shring\": use type, target, sharing"),
            ("type=cache,dst=/a,sharing=lock", "use shared, private or locked"),
            ("type=cache,dst=/a,source=/b", "has no from"),
            ("type=cache,dst=/a,uid=app", "use a number"),
            ("type=cache", "has no target"),
            ("type=bind,uid=1", "no option \"uid\""),
            ("dst=/a,target=/b", "both target and dst"),
            ("ro,rw", "both ro and rw"),
            ("type=secret", "has no id"),
            ("type=secret,id=a,required=yes", "use true or false"),
            ("type=volume", "unknown mount type"),
        ] {
            let error = parse(options).unwrap_err();

            assert!(error.contains(expected) && error.contains("(line 2)"), "{error}");
        }
    }
}
