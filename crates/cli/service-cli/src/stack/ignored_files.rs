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
    let files = deployed.iter().filter(|file| file.kind != ProjectFileKind::Directory);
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
        for (source, edit, expected) in [
            ("site", "true", &[][..]),
            ("site", "rm -r page local.ini certs dist/a; touch other.ini", &["certs", "dist/a", "local.ini"]),
            ("site", "rm local.ini certs/key; mkdir local.ini", &["certs", "local.ini"]),
            ("site", "mv dist/a dist/b; mv certs/key certs/new", &[]),
            ("site", "git rm -q page", &[]),
            ("site/certs", "rm -r certs", &[""]),
            ("site/local.ini", "rm local.ini", &[""]),
            ("site/page", "rm page", &[]),
        ] {
            let dir = checkout(&format!(
                "mkdir -p site/certs site/dist; cd site; touch page local.ini certs/key dist/a dist/.gitkeep
                 printf '*.ini\\ncerts/\\ndist/*\\n!.gitkeep\\n' >.gitignore; cd ..; save; mkdir old; cp -r site old; cd site; {edit}"
            ));
            let read = |path: &Path| tree::read(&dir.path().join(path), &["/".into()]).unwrap_or_default();
            let deployed =
                project_archive::pack("shop", "", &read(&Path::new("old").join(source))).unwrap().files;
            let git = FileStatuses::read(&dir.path().join(source)).await.unwrap();

            let lacking = lacking(&deployed, &read(Path::new(source)), &git).await.unwrap();

            assert_eq!(Vec::from_iter(lacking), expected, "{source}: {edit}");
        }
    }
}
