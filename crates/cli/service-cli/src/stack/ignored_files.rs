//! The deployed files of an upload that Git ignores. A checkout that lacks them has not deleted them, so they stay.

use std::collections::BTreeSet;
use std::path::Path;

use anyhow::Result;
use engine_json::{GitStatus, ProjectFile, ProjectFileKind};
use project_archive::{Entry, Tree};
use tokio::io::{AsyncBufReadExt as _, AsyncRead, AsyncReadExt as _, BufReader};

use super::git::FileStatuses;

/// A name that only a pattern for all files of a directory matches.
const ANY_NAME: &str = "drover-any-name";

/// Returns `true` if a checkout has an ignored file.
pub(super) fn has_any(tree: &Tree, git: &FileStatuses) -> bool {
    tree.iter().any(|(name, entry)| !entry.is_directory() && git.of(name) == GitStatus::Ignored)
}

/// Returns the ignored entries of `deployed` that `tree` lacks, unless it has files in an ignored directory around them.
pub(super) async fn kept(
    deployed: &[ProjectFile],
    tree: &Tree,
    git: &FileStatuses,
) -> Result<Vec<ProjectFile>> {
    let is_directory = |file: &ProjectFile| file.kind == ProjectFileKind::Directory;
    let is_lacking = |file: &&ProjectFile| {
        let name = file.path.as_str();
        let has_place = tree.get(name).is_none_or(|entry| {
            entry.is_directory() && !is_directory(file) && files_in(tree, name).next().is_none()
        });
        has_place
            && git.of(name) == GitStatus::Ignored
            && parents(name).all(|parent| tree.get(parent).is_none_or(Entry::is_directory))
    };
    let lacking = Vec::from_iter(deployed.iter().filter(is_lacking));
    let name_to_test = |file: &ProjectFile| {
        if is_directory(file) { inside(&file.path, ANY_NAME) } else { file.path.clone() }
    };
    let is_output = |directory: &&str| {
        // Hidden files, such as `.gitkeep`, are no output of a build.
        let mut visible = files_in(tree, directory)
            .filter(|it| !it.rsplit('/').next().is_some_and(|name| name.starts_with('.')))
            .peekable();
        visible.peek().is_some() && visible.all(|name| git.of(name) == GitStatus::Ignored)
    };
    let directories = BTreeSet::from_iter(lacking.iter().flat_map(|file| parents(&file.path)));
    let in_outputs = directories.into_iter().filter(is_output).map(|directory| inside(directory, ANY_NAME));
    let replaced = git.ignored(&in_outputs.collect()).await?;
    let ignored = git.ignored(&lacking.iter().copied().map(name_to_test).collect()).await?;
    let stays = |file: &&ProjectFile| {
        ignored.contains(&name_to_test(file))
            && parents(&file.path).all(|parent| !replaced.contains(&inside(parent, ANY_NAME)))
    };
    Ok(lacking.into_iter().filter(stays).cloned().collect())
}

/// Adds the `kept` entries to a tree, with their `deployed` parents. `content` is the cluster's answer for those that are no
/// directories, and is written to `dir`.
pub(super) async fn add(
    tree: &mut Tree,
    kept: &[ProjectFile],
    deployed: &[ProjectFile],
    content: impl AsyncRead + Unpin,
    dir: &Path,
) -> Result<()> {
    let (mut content, mut directories) = (BufReader::new(content), BTreeSet::new());
    for (index, file) in kept.iter().enumerate() {
        directories.extend(parents(&file.path));
        let entry = match file.kind {
            ProjectFileKind::Directory => {
                directories.insert(file.path.as_str());
                continue;
            }
            ProjectFileKind::Symlink => {
                let mut target = Vec::new();
                content.read_until(0, &mut target).await?;
                anyhow::ensure!(target.pop() == Some(0), "the deployed link {:?} is incomplete", file.path);
                Entry::Symlink(String::from_utf8(target)?)
            }
            ProjectFileKind::File | ProjectFileKind::Executable => {
                let (source, mut bytes) = (dir.join(index.to_string()), vec![0; usize::try_from(file.size)?]);
                content.read_exact(&mut bytes).await?;
                std::fs::write(&source, bytes)?;
                Entry::File {
                    source,
                    is_executable: file.kind == ProjectFileKind::Executable,
                    private: file.private,
                }
            }
        };
        tree.insert(file.path.clone(), entry);
    }
    for directory in deployed.iter().filter(|file| directories.contains(file.path.as_str())) {
        // An empty directory in the place of a private one must not publish its files.
        let entry = tree.entry(directory.path.clone()).or_insert(Entry::Directory);
        if let Some(private) = directory.private {
            *entry = Entry::PrivateDirectory(private);
        }
    }
    Ok(())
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
    async fn ignored_files_that_a_checkout_lacks_stay_unless_it_has_their_ignored_directory() {
        for (source, edit, expected) in [
            ("site", "true", ""),
            (
                "site",
                "rm -r page local.ini certs dist/a; touch other.ini",
                "certs certs/key dist/a local.ini",
            ),
            ("site", "rm local.ini certs/key; mkdir local.ini", "certs/key local.ini"),
            ("site", "mv dist/a dist/b; mv certs/key certs/new", ""),
            ("site", "rm -r certs; touch certs", ""),
            ("site/certs", "rm -r certs", " key"),
            ("site/local.ini", "rm local.ini; mkdir local.ini", ""),
        ] {
            let dir = checkout(&format!(
                "mkdir -p site/certs site/dist; cd site; touch page local.ini certs/key dist/a dist/.gitkeep
                 printf '*.ini\\ncerts/\\ndist/*\\n!.gitkeep\\n' >.gitignore; cd ..; save; mkdir old; cp -r site old; cd site; {edit}"
            ));
            let read = |path: &Path| tree::read(&dir.path().join(path), &["/".into()]).unwrap_or_default();
            let deployed =
                project_archive::pack("shop", "", &read(&Path::new("old").join(source))).unwrap().files;
            let git = FileStatuses::read(&dir.path().join(source)).await.unwrap();
            let mut tree = read(Path::new(source));

            let kept = kept(&deployed, &tree, &git).await.unwrap();
            add(&mut tree, &kept, &deployed, tokio::io::empty(), dir.path()).await.unwrap();

            assert_eq!(
                Vec::from_iter(kept.iter().map(|file| file.path.as_str())).join(" "),
                expected,
                "{edit}"
            );
            assert_eq!(tree[""].is_directory(), source != "site/local.ini");
            project_archive::pack("shop", "", &tree).unwrap();
        }
    }
}
