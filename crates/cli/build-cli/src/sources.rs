//! The identity of the sources of builds, which is the same in every checkout of a commit.

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::{fs, io};

use compose::Build;
use dockerfile::IgnorePatterns;
use image_reference::Digest;
use serde_json::json;

use crate::archive::ContextDirectory;
use crate::stack::read_context;

/// Reading a larger context would delay each deployment by more than a second.
const FILES_MAX: usize = 20_000;
const BYTES_MAX: u64 = 256 << 20;

/// Returns the digest of the settings and the contexts of builds. Returns `None` if a context is remote, too large or
/// unreadable, or if a build asks for a new result each time.
pub fn digest_of_sources(builds: &[Build]) -> Option<String> {
    let mut digests = BTreeMap::new();
    let mut inputs = Vec::new();
    for build in builds {
        let Build {
            names,
            context,
            contexts,
            built_contexts,
            args,
            labels,
            target,
            platform,
            pull,
            no_cache,
            no_cache_stages,
            // `read_context` reads these.
            dockerfile: _,
            dockerfile_inline: _,
            omitted_file: _,
            // These provide access and resources, which differ between the users of the same sources.
            secrets: _,
            ssh: _,
            cache_from: _,
            network: _,
            allows_host_network: _,
            extra_hosts: _,
            shm_size_bytes: _,
            ulimits: _,
        } = build;
        if *pull || *no_cache || !no_cache_stages.is_empty() {
            return None;
        }
        let files = read_context(build).ok()?;
        let additional = contexts.values().map(|source| (source, ""));
        for (source, patterns) in [(context, files.ignored_patterns()?)].into_iter().chain(additional) {
            let key = (source, patterns.to_owned());
            if !digests.contains_key(&key) {
                digests.insert(key.clone(), identify(source, patterns)?);
            }
            inputs.push(json!(digests[&key]));
        }
        let text = files.dockerfile()?;
        let context_names = Vec::from_iter(contexts.keys());
        inputs.push(json!([names, text, context_names, built_contexts, args, labels, target, platform]));
    }
    Some(Digest::of(json!(inputs).to_string().as_bytes()).to_string())
}

fn identify(context: &str, patterns: &str) -> Option<String> {
    if Path::new(context).is_absolute() {
        return digest_of_directory(Path::new(context), patterns).ok();
    }
    context.starts_with("docker-image://").then(|| context.to_owned())
}

/// Leaves out what differs between two checkouts: `.git`, times, owners, and all of a mode but its executable bit.
fn digest_of_directory(path: &Path, patterns: &str) -> io::Result<String> {
    let ignored = IgnorePatterns::parse(&format!("{patterns}\n**/.git\n"));
    let directory =
        ContextDirectory { path: path.to_owned(), ignored, always_sent: Vec::new(), added: Vec::new() };
    let (mut files, mut bytes) = (Vec::new(), 0);
    directory.visit(Path::new(""), &mut |name, metadata| {
        bytes += metadata.len();
        files.push((name.to_owned(), metadata.clone()));
        if files.len() > FILES_MAX || bytes > BYTES_MAX {
            Err(io::ErrorKind::FileTooLarge.into())
        } else {
            Ok(())
        }
    })?;
    let mut entries = Vec::new();
    for (name, metadata) in files {
        let content = if metadata.is_symlink() {
            json!(fs::read_link(path.join(&name))?.to_string_lossy())
        } else if metadata.is_file() {
            json!([Digest::of(&fs::read(path.join(&name))?).to_string(), metadata.mode() & 0o100])
        } else {
            json!(metadata.is_dir())
        };
        entries.push(json!([name.to_string_lossy(), content]));
    }
    Ok(Digest::of(json!(entries).to_string().as_bytes()).to_string())
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    fn digest(dir: &Path) -> Option<String> {
        let (context, text) = (dir.display().to_string(), "FROM scratch".to_owned());
        digest_of_sources(&[Build { context, dockerfile_inline: Some(text), ..Build::default() }])
    }

    #[test]
    fn omitted_file_is_not_in_the_context() {
        let dir = tempfile::tempdir().unwrap();
        let without_file = digest(dir.path());
        let path = dir.path().join(".env");
        fs::write(&path, "A=1").unwrap();
        let (context, dockerfile_inline) =
            (dir.path().display().to_string(), Some("FROM scratch".to_owned()));

        let build = Build { context, dockerfile_inline, omitted_file: Some(path), ..Build::default() };

        assert_eq!(digest_of_sources(&[build]), without_file);
        assert_ne!(digest(dir.path()), without_file);
    }

    /// Returns the digest of a project after a write of one file.
    fn digest_with(name: &str, text: &str, mode: u32) -> String {
        let dir = tempfile::tempdir().unwrap();
        fs::create_dir(dir.path().join(".git")).unwrap();
        for (name, text) in
            [(".dockerignore", "log"), (".gitignore", "app.jar"), ("app.jar", "one"), (name, text)]
        {
            fs::write(dir.path().join(name), text).unwrap();
        }
        fs::set_permissions(dir.path().join(name), fs::Permissions::from_mode(mode)).unwrap();
        digest(dir.path()).unwrap()
    }

    #[test]
    fn digest_follows_the_files_that_a_build_gets() {
        let original = digest_with("app.jar", "one", 0o644);

        for (name, text, mode, is_same) in [
            ("app.jar", "one", 0o600, true),
            (".git/index", "other", 0o644, true),
            ("log", "other", 0o644, true),
            ("app.jar", "two", 0o644, false),
            ("app.jar", "one", 0o755, false),
            ("new", "", 0o644, false),
        ] {
            assert_eq!(digest_with(name, text, mode) == original, is_same, "{name} {text} {mode:o}");
        }
    }

    #[test]
    fn large_context_has_no_digest() {
        let dir = tempfile::tempdir().unwrap();
        fs::File::create(dir.path().join("large")).unwrap().set_len(BYTES_MAX + 1).unwrap();

        assert_eq!(digest(dir.path()), None);
    }
}
