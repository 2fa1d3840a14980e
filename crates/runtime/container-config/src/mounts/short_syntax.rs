//! Mounts in the short syntax `source:target[:options]` (`--volume`).

use super::{Mount, MountSource, Submounts, VolumeCreateOptions, normalize_target};
use crate::Error;

const PROPAGATIONS: &[&str] = &["private", "rprivate", "shared", "rshared", "slave", "rslave"];

/// Parses an entry of `Binds`.
pub(super) fn parse(text: &str, volume_driver: &str) -> Result<Mount, Error> {
    let refuse = || Error::invalid(format!("invalid volume specification: '{text}'"));
    let parts: Vec<&str> = text.split(':').collect();
    let (source, target, mode) = match parts[..] {
        [target] => ("", target, ""),
        // In `target:ro` the source is missing: `ro` is a mode, and not an absolute path.
        [source, target] if !is_mode(target) => (source, target, ""),
        [source, target, mode] => (source, target, mode),
        _ => return Err(refuse()),
    };
    if target.is_empty() || (parts.len() > 1 && source.is_empty()) {
        return Err(refuse());
    }
    if !is_mode(mode) {
        return Err(Error::invalid(format!("invalid mode: {mode}")));
    }
    let kind = if source.starts_with('/') { "bind" } else { "volume" };
    let target = normalize_target(target).map_err(|reason| {
        let text =
            format!("invalid volume specification: '{text}': invalid mount config for type \"{kind}\"");
        Error::invalid(format!("{text}: {reason}"))
    })?;
    let options: Vec<&str> = mode.split(',').collect();
    let propagation = options.iter().find(|word| PROPAGATIONS.contains(word)).copied().unwrap_or_default();
    let is_populated = !options.contains(&"nocopy");
    let source = match kind {
        "bind" if !is_populated => return Err(Error::invalid(format!("invalid mode: {mode}"))),
        "bind" => MountSource::Bind {
            path: super::clean_path(source),
            propagation: propagation.to_owned(),
            submounts: Submounts::Included,
            is_created_if_missing: true,
        },
        _ if !propagation.is_empty() => return Err(Error::invalid(format!("invalid mode: {mode}"))),
        _ => MountSource::Volume {
            name: source.to_owned(),
            is_anonymous: source.is_empty(),
            subpath: String::new(),
            is_populated,
            create_options: VolumeCreateOptions {
                driver: volume_driver.to_owned(),
                ..VolumeCreateOptions::default()
            },
        },
    };
    let mode = if mode.is_empty() && kind == "volume" { "z" } else { mode };
    Ok(Mount { target, source, read_only: options.contains(&"ro"), mode: mode.to_owned() })
}

/// Returns `true` if a text consists of mount options, with at most one of each kind.
fn is_mode(text: &str) -> bool {
    const KINDS: [&[&str]; 5] =
        [&["ro", "rw"], &["z", "Z"], PROPAGATIONS, &["nocopy"], &["consistent", "cached", "delegated"]];
    if text.is_empty() {
        return true;
    }
    let options: Vec<&str> = text.split(',').collect();
    let is_known = |word: &&str| KINDS.iter().any(|kind| kind.contains(word));
    let count = |kind: &[&str]| options.iter().filter(|word| kind.contains(word)).count();
    options.iter().all(is_known) && KINDS.iter().all(|kind| count(kind) < 2)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn bind(path: &str, propagation: &str) -> MountSource {
        let (path, propagation) = (path.to_owned(), propagation.to_owned());
        MountSource::Bind { path, propagation, submounts: Submounts::Included, is_created_if_missing: true }
    }

    fn volume(name: &str, is_populated: bool) -> MountSource {
        MountSource::Volume {
            name: name.to_owned(),
            is_anonymous: name.is_empty(),
            subpath: String::new(),
            is_populated,
            create_options: VolumeCreateOptions::default(),
        }
    }

    #[test]
    fn short_syntax_is_parsed_as_in_docker() {
        for (text, target, source, read_only, mode) in [
            ("/srv:/data", "/data", bind("/srv", ""), false, ""),
            ("/srv/../x:/data:ro", "/data", bind("/x", ""), true, "ro"),
            ("/srv:/data:ro,rshared,z", "/data", bind("/srv", "rshared"), true, "ro,rshared,z"),
            ("db:/data", "/data", volume("db", true), false, "z"),
            ("db:/data:nocopy", "/data", volume("db", false), false, "nocopy"),
            ("/data", "/data", volume("", true), false, "z"),
        ] {
            let expected = Mount { target: target.into(), source, read_only, mode: mode.into() };
            assert_eq!(parse(text, ""), Ok(expected), "{text}");
        }
    }

    #[test]
    fn invalid_values_are_refused_with_dockers_error_messages() {
        for (text, expected) in [
            ("a:b:c:d", "invalid volume specification: 'a:b:c:d'"),
            (":/x", "invalid volume specification: ':/x'"),
            ("/x:", "invalid volume specification: '/x:'"),
            ("/x:ro", "invalid volume specification: '/x:ro'"),
            ("/a:/b:rox", "invalid mode: rox"),
            ("/a:/b:ro,rw", "invalid mode: ro,rw"),
            ("/a:/b:nocopy", "invalid mode: nocopy"),
            ("v:/b:rshared", "invalid mode: rshared"),
            (
                "/a:b",
                "invalid volume specification: '/a:b': invalid mount config for type \"bind\": invalid mount path: \
                 'b' mount path must be absolute",
            ),
            (
                "v:/",
                "invalid volume specification: 'v:/': invalid mount config for type \"volume\": invalid \
                 specification: destination can't be '/'",
            ),
        ] {
            assert_eq!(parse(text, "").unwrap_err().message(), expected);
        }
    }
}
