//! The deployed files of an upload that Git ignores. A checkout that lacks them may never have had them.

use std::collections::BTreeSet;
use std::path::Path;

use anyhow::Result;
use engine_json::{GitStatus, ProjectFile, ProjectFileKind};
use project_archive::Tree;

use super::git::FileStatuses;

/// A name that only a pattern for all files of a directory matches.
const ANY_NAME: &str = "drover-any-name";

/// Returns the ignored paths of `deployed` that `tree` lacks wholly. It lacks nothing of an ignored directory in which it
/// has an ignored file, such as a new build.
pub(super) async fn lacking(
    deployed: &[ProjectFile],
    tree: &Tree,
    git: &FileStatuses,
) -> Result<BTreeSet<String>> {
    let is_absent = |name: &String| {
        tree.get(name).is_none_or(|entry| entry.is_directory() && files_in(tree, name).next().is_none())
    };
    let files = deployed.iter().filter(|file| !is_directory(file));
    let mut absent = BTreeSet::from_iter(files.map(|file| file.path.clone()));
    absent.retain(|name| is_absent(name) && git.of(name) == GitStatus::Ignored);
    let directories = absent.iter().flat_map(|name| parents(name));
    let names_in_directories = BTreeSet::from_iter(directories.map(|it| inside(it, ANY_NAME)));
    let ignored = git.ignored(&names_in_directories).await?;

    let mut lacking = BTreeSet::new();
    for name in git.ignored(&absent).await? {
        let outermost = parents(&name).filter(|it| ignored.contains(&inside(it, ANY_NAME))).last();
        let Some(directory) = outermost else {
            lacking.insert(name.clone());
            continue;
        };
        if files_in(tree, directory).next().is_none() {
            lacking.insert(directory.to_owned());
        } else if files_in(tree, directory).all(|it| git.of(it) != GitStatus::Ignored) {
            // The directory has only files such as `.gitkeep`.
            lacking.insert(name.clone());
        }
    }
    Ok(lacking)
}

/// Returns `true` if `tree` has all that is deployed outside of the `lacking` paths, and nothing else. Git restores neither
/// the mode of a directory nor an empty one.
pub(super) fn is_only_difference(
    lacking: &BTreeSet<String>,
    deployed: &[ProjectFile],
    tree: &Tree,
) -> Result<bool> {
    let mut local = if tree.is_empty() { Vec::new() } else { project_archive::pack("", "", tree)?.files };
    let directories: BTreeSet<&String> =
        deployed.iter().filter(|it| is_directory(it)).map(|it| &it.path).collect();
    local.retain(|file| !(is_directory(file) && directories.contains(&file.path)));
    let is_lacking = |name: &str| lacking.contains(name) || parents(name).any(|it| lacking.contains(it));
    let is_expected = |file: &&ProjectFile| {
        !is_directory(file) && (tree.contains_key(&file.path) || !is_lacking(&file.path))
    };
    Ok(deployed.iter().filter(is_expected).eq(&local))
}

/// Returns `true` if `tree` lacks a single file with its own mount, or a private file such as a key, which checkouts lack on
/// purpose. Other ignored files are the output of a build, and keeping them would deploy a forgotten build as a success.
pub(super) fn lacks_secrets(deployed: &[ProjectFile], tree: &Tree) -> bool {
    let mut absent = deployed.iter().filter(|file| !is_directory(file) && !tree.contains_key(&file.path));
    absent.any(|file| file.path.is_empty() || file.private.is_some())
}

fn is_directory(file: &ProjectFile) -> bool {
    file.kind == ProjectFileKind::Directory
}

fn parents(name: &str) -> impl Iterator<Item = &str> {
    Path::new(name).ancestors().skip(1).filter_map(Path::to_str)
}

fn inside(directory: &str, name: &str) -> String {
    if directory.is_empty() { name.to_owned() } else { format!("{directory}/{name}") }
}

/// Returns the files and links at any depth of a directory.
fn files_in<'t>(tree: &'t Tree, directory: &str) -> impl Iterator<Item = &'t String> + use<'t> {
    let prefix = inside(directory, "");
    let entries = tree.range(prefix.clone()..).take_while(move |(name, _)| name.starts_with(&prefix));
    entries.filter(|(_, entry)| !entry.is_directory()).map(|(name, _)| name)
}

#[cfg(test)]
mod tests {
    use project_archive::tree;

    use super::*;
    use crate::stack::git::tests::checkout;

    #[tokio::test]
    async fn ignored_path_is_lacking_only_if_the_checkout_has_nothing_of_it() {
        for (source, edit, expected, is_kept) in [
            ("site", "true", &[][..], true),
            (
                "site",
                "rm -r page local.ini certs dist/a; touch other.ini",
                &["certs", "dist/a", "local.ini"],
                false,
            ),
            ("site", "rm local.ini certs/key; mkdir local.ini", &["certs", "local.ini"], false),
            ("site", "rm -r local.ini certs dist/a", &["certs", "dist/a", "local.ini"], true),
            ("site", "rm certs/key; chmod 700 certs", &["certs"], true),
            ("site", "rm -r certs; echo 2 >page", &["certs"], false),
            ("site", "rm -r certs; chmod +x page", &["certs"], false),
            ("site", "rm -r certs; git rm -q page", &["certs"], false),
            ("site", "rm -r certs; mkdir new", &["certs"], false),
            ("site", "mv dist/a dist/b; mv certs/key certs/new", &[], false),
            ("site", "git rm -q page", &[], false),
            ("site/certs", "rm -r certs", &[""], true),
            ("site/local.ini", "rm local.ini", &[""], true),
            ("site/page", "rm page", &[], false),
        ] {
            let dir = checkout(&format!(
                "mkdir -p site/certs site/dist; cd site; touch page local.ini certs/key dist/a dist/.gitkeep
                 printf '*.ini\\ncerts/\\ndist/*\\n!.gitkeep\\n' >.gitignore; cd ..; save; mkdir old; cp -r site old; cd site; {edit}"
            ));
            let read = |path: &Path| tree::read(&dir.path().join(path), &["/".into()]).unwrap_or_default();
            let deployed =
                project_archive::pack("shop", "", &read(&Path::new("old").join(source))).unwrap().files;
            let git = FileStatuses::read(&dir.path().join(source)).await.unwrap();
            let local = read(Path::new(source));

            let lacking = lacking(&deployed, &local, &git).await.unwrap();

            assert_eq!(is_only_difference(&lacking, &deployed, &local).unwrap(), is_kept, "{source}: {edit}");
            assert_eq!(Vec::from_iter(lacking), expected, "{source}: {edit}");
        }
    }

    #[test]
    fn missing_key_is_a_secret_and_a_missing_build_is_not() {
        let dir = checkout(
            "mkdir certs dist; touch certs/key certs/chain dist/app.js local.ini; chmod 600 certs/key",
        );
        let allowed = [dir.path().canonicalize().unwrap()];
        for (source, expected) in [("certs", true), ("local.ini", true), ("dist", false)] {
            let tree = project_archive::tree::read(&dir.path().join(source), &allowed).unwrap();
            let deployed = project_archive::pack("shop", "", &tree).unwrap().files;

            assert_eq!(lacks_secrets(&deployed, &Tree::new()), expected, "{source}");
        }
    }
}
