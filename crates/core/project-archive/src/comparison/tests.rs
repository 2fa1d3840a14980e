use proptest::prelude::*;

use super::*;

/// Parses `PATH=CONTENT` and `PATH/`. `?` before a path marks an untracked file, `!` an ignored one, and `^` an
/// original.
fn files(words: &str) -> Vec<ProjectFile> {
    let mut all = BTreeMap::new();
    for word in words.split_whitespace() {
        let (git_status, origin) = match word.as_bytes()[0] {
            b'?' => (Some(GitStatus::Untracked), None),
            b'!' => (Some(GitStatus::Ignored), None),
            b'^' => (None, Some(ADOPTED_ORIGIN)),
            _ => (Some(GitStatus::Tracked), None),
        };
        let word = word.trim_start_matches(['?', '!', '^']);
        let (path, content) = word.split_once('=').unwrap_or((word, ""));
        let entry = |path: &str, kind, digest: &str| ProjectFile {
            path: path.to_owned(),
            kind,
            digest: digest.to_owned(),
            size: 0,
            git_status,
            origin: origin.map(str::to_owned),
            private: None,
        };
        for (end, _) in path.match_indices('/') {
            all.insert(path[..end].to_owned(), entry(&path[..end], ProjectFileKind::Directory, ""));
        }
        if !content.is_empty() {
            all.insert(path.to_owned(), entry(path, ProjectFileKind::File, content));
        }
    }
    all.into_values().collect()
}

/// Like [`files`]. The content `database` stands for an exclusive directory.
fn volume(words: &str) -> VolumeFiles {
    let entry = |file: &ProjectFile| match file.digest.as_str() {
        "database" => VolumeEntry::Database,
        _ => VolumeEntry::of(file),
    };
    files(words).iter().map(|file| (file.path.clone(), entry(file))).collect()
}

fn check(cases: &[[&str; 4]]) {
    for [last, project, present, expected] in cases {
        let changes = compare(&files(last), &files(project), &volume(present));

        let found: Vec<_> =
            changes.iter().map(|change| format!("{:?} {}", change.action, change.path)).collect();
        assert_eq!(found.join(", "), *expected, "{last} | {project} | {present}");
    }
}

#[test]
fn changes_of_the_project_are_delivered() {
    check(&[
        ["a=1", "a=1", "a=1", ""],
        ["a=1", "a=2 d/b=1", "a=1", "Update a, Add d, Add d/b"],
        ["a=1 d/b=1", "a=1", "a=1 d/b=1", "Remove d/b"],
        ["a=1", "a=2", "a=2", "Present a"],
        ["a=1", "a=2", "", "Add a"],
        ["a=1", "a/b=1", "a=1", "Update a, Add a/b"],
        ["a/b=1", "a=1", "a/b=1", "Update a, Remove a/b"],
        ["!dist/a=1", "!dist/a=2 !dist/b=1", "dist/a=1 log=9", "Update dist/a, Add dist/b"],
        ["?a=1", "?a=2 b=1", "a=1 log=9", "Update a, Add b"],
        ["!env=1", "!env=2", "env=1 log=9", "Update env"],
    ]);
}

#[test]
fn written_files_stay() {
    check(&[
        ["a=1", "a=1", "a=9", ""],
        ["a=1", "a=1", "", ""],
        ["a=1", "", "a=9", ""],
        ["a=1", "a=2", "a=9", "Conflict a"],
        ["!a=1", "!a=2", "a=9", "Skip a"],
        ["", "a=1 b=1", "a=9 b=1", "Conflict a, Present b"],
        ["", "a/b=1", "a=9", "Conflict a/b"],
        ["a/b=1", "a=1", "a/b=1 a/c=9", "Conflict a, Remove a/b"],
    ]);
}

#[test]
fn ignored_files_do_not_enter_written_folders_and_untracked_ones_are_not_removed() {
    check(&[
        ["", "!up/a=1 ?up/b=1 up/c=1", "up/photo=9", "Skip up/a, Add up/b, Add up/c"],
        ["", "!up/a=1 !up/icons/a=1", "up/photo=9 up/icons/", "Skip up/a, Add up/icons/a"],
        ["?a=1 !b=1", "", "a=1 b=1", ""],
        ["db/a=1 db/b=1", "db/a=2 db/c/d=1", "db=database", "Skip db/a, Skip db/c/d"],
    ]);
}

#[test]
fn folder_in_which_an_ignored_file_is_replaced_gets_the_whole_build() {
    check(&[
        ["!d/index=1", "!d/index=2 !d/new=2", "d/index=1 d/map=9", "Update d/index, Add d/new"],
        ["!d/index=1", "!d/index=2 !d/new=2", "d/index=2 d/map=9", "Present d/index, Add d/new"],
        ["!d/index=1", "!d/index=2 !d/new=2", "d/index=9 d/map=9", "Skip d/index, Skip d/new"],
        ["!d/index=1", "!d/index=1 !d/new=2", "d/index=1 d/map=9", "Skip d/new"],
        ["!d/index=1", "!d/index=2 !d/map=2", "d/index=1 d/map=9", "Update d/index, Skip d/map"],
        ["d/index=1", "d/index=2 !d/new=2", "d/index=1 d/map=9", "Update d/index, Skip d/new"],
        ["!.env=1", "!.env=2 !new=2", ".env=1 log=9", "Update .env, Skip new"],
        ["app=1 !index=1", "app=1 !index=2 !up/new=2", "index=1 up/photo=9", "Update index, Skip up/new"],
        ["!index=1", "!index=2 !js/new=2", "index=1 js/map=9", "Update index, Conflict js/new"],
        ["!d/a=1", "app=1 !d/a=2 !d/js/b=2", "d/a=1 d/js/map=9", "Add app, Update d/a, Conflict d/js/b"],
        ["!d/a=1", "!d/a=2 !up/b=2", "d/a=1 up/photo=9", "Update d/a, Skip up/b"],
    ]);
}

#[test]
fn volume_is_as_delivered_until_something_is_written() {
    for (last, present, expected) in [
        ("a=1 !d/b=1", "a=1 d/b=1", true),
        ("a=1 b=1", "a=1", true),
        ("a=1", "a=9", false),
        ("a=1", "a=1 b=9", false),
        ("a=1", "a=1 up/", false),
        ("db/", "db=database", false),
        ("^a=1", "a=1", false),
        ("", "a=1", false),
    ] {
        assert_eq!(is_as_delivered(&files(last), &volume(present)), expected, "{last} | {present}");
    }
}

/// Words for [`files`], in which `a` is a file or a directory.
fn tree() -> impl Strategy<Value = String> {
    let word = |path: &str| proptest::string::string_regex(&format!("([?!]?{path}=[123] )?")).unwrap();
    let nested = (word("a/x"), word("a/y"), word("a/z/x")).prop_map(|(x, y, z)| x + &y + &z);
    (prop_oneof![word("a"), nested], word("b"), word("c/x")).prop_map(|(a, b, c)| a + &b + &c)
}

fn apply(changes: &[FileChange], project: &[ProjectFile], volume: &mut VolumeFiles) {
    for FileChange { path, action } in changes {
        if *action == FileAction::Remove {
            volume.remove(path);
        } else if matches!(action, FileAction::Add | FileAction::Update) {
            let file = project.iter().find(|file| file.path == *path).unwrap();
            volume.insert(path.clone(), VolumeEntry::of(file));
            for (end, _) in path.match_indices('/') {
                volume.entry(path[..end].to_owned()).or_insert(VolumeEntry::Directory);
            }
        }
    }
}

/// Delivers a project, and returns the paths that have not arrived.
fn deliver(manifest: &mut Vec<ProjectFile>, words: &str, volume: &mut VolumeFiles) -> Vec<String> {
    let project = files(words);
    let changes = compare(manifest, &project, volume);
    *manifest = next_manifest(manifest, &project, volume, &changes);
    apply(&changes, &project, volume);
    let is_missing = |file: &&ProjectFile| volume.get(&file.path) != Some(&VolumeEntry::of(file));
    project.iter().filter(is_missing).map(|file| file.path.clone()).collect()
}

#[test]
fn skipped_file_arrives_once_git_tracks_it() {
    let (mut manifest, mut volume) = (files("!.env=1"), volume(".env=1 log=9"));

    assert_eq!(deliver(&mut manifest, "!.env=2 !new=1", &mut volume), ["new"]);
    assert_eq!(deliver(&mut manifest, "!.env=2 new=1", &mut volume), [""; 0]);
}

/// Like [`files`], for a project in this directory.
fn from(origin: Option<&str>, words: &str) -> Vec<ProjectFile> {
    let with_origin = |file| ProjectFile { origin: origin.map(str::to_owned), ..file };
    files(words).into_iter().map(with_origin).collect()
}

/// Delivers the versions of an adopted checkout to its volume, and returns the files of the volume.
fn deliver_adopted(adopted: &str, versions: &[&str]) -> VolumeFiles {
    let (mut manifest, mut volume) = (Vec::new(), volume(adopted));
    for words in versions {
        let project = from(Some(ADOPTED_ORIGIN), words);
        let changes = compare(&manifest, &project, &volume);
        manifest = next_manifest(&manifest, &project, &volume, &changes);
        apply(&changes, &project, &mut volume);
    }
    volume
}

#[test]
fn adopted_checkout_deletes_only_the_files_that_it_has_added() {
    let versions = ["^adopted=1 ^kept=1 ?added=1", "?adopted=2 ?added=2", "?other=1"];

    assert_eq!(deliver_adopted("adopted=1 kept=1", &versions), volume("adopted=2 kept=1 other=1"));
}

#[test]
fn adopted_file_is_replaced_only_if_a_rollback_can_restore_it() {
    for edit in ["a=2 b=2", "?a=2 ?b=2", "!a=2 !b=2"] {
        assert_eq!(deliver_adopted("a=1 b=1", &["^a=1", edit]), volume("a=2 b=1"), "{edit}");
        assert_eq!(deliver_adopted("a=1 b=1", &["^a=1", edit, "^a=1"]), volume("a=1 b=1"), "{edit}");
    }
    assert_eq!(deliver_adopted("a=1", &["^a=1", "?a/b=2", "^a=1"]), volume("a=1"));
}

#[test]
fn original_is_recorded_and_only_takes_a_replacement_back() {
    check(&[
        ["", "^a=1 ^b=1 ^d/c=1", "a=1 b=9", "Present a"],
        ["^a=1 ^b=1 ^c=1", "^a=1 ^b=1 ^c=1", "a=1 b=9", ""],
        ["^a=1", "^a=2", "a=1", ""],
        ["a=2 b=2 c=2", "^a=1 ^b=1 ^c=1", "a=2 b=9", "Update a"],
        ["^a=1", "", "a=1", ""],
    ]);
}

#[test]
fn original_stays_in_the_manifest_until_a_release_contains_the_file() {
    let (mut manifest, mut volume) = (files("^a=1 ^up/b=1"), volume("a=1"));

    deliver(&mut manifest, "a=1", &mut volume);

    let originals = manifest.iter().filter(|file| is_original(file)).map(|file| file.path.as_str());
    assert_eq!(Vec::from_iter(originals), ["up", "up/b"]);
    assert_eq!(deliver(&mut manifest, "a=2", &mut volume), [""; 0]);
}

#[test]
fn only_the_directory_that_has_delivered_an_untracked_file_deletes_it() {
    for (last, next, present, is_removed) in [
        (Some("laptop"), Some("laptop"), "a=1 b=1", true),
        (Some("laptop"), Some("laptop"), "a=1 b=9", false),
        (Some("laptop"), Some("server"), "a=1 b=1", false),
        (Some("laptop"), None, "a=1 b=1", false),
        (None, None, "a=1 b=1", false),
    ] {
        let changes =
            compare(&from(last, "a=1 ?b=1 !c=1"), &from(next, "a=1"), &volume(&format!("{present} c=1")));

        let removal = FileChange { path: "b".to_owned(), action: FileAction::Remove };
        assert_eq!(changes, Vec::from_iter(is_removed.then_some(removal)), "{last:?} {next:?} {present}");
    }
}

#[test]
fn adopted_files_are_a_delivery_of_their_checkout_and_conflict_with_others() {
    let (build, listed, adopted) = ("!index=2 !js/new=2", "^index=1 ^js/old=1", "index=1 js/old=1");
    for (origin, last, project, present, expected) in [
        (ADOPTED_ORIGIN, listed, build, adopted, "Update index, Add js/new"),
        (ADOPTED_ORIGIN, listed, build, "index=9 js/old=1 js/photo=9", "Skip index, Skip js/new"),
        (ADOPTED_ORIGIN, "", build, adopted, "Skip index, Skip js/new"),
        (ADOPTED_ORIGIN, "", "?seed=2", "seed=1", "Conflict seed"),
        ("laptop", listed, build, adopted, "Conflict index, Skip js/new"),
        (
            "laptop",
            "!index=1 !js/a=1 ^js/old=1",
            build,
            "index=1 js/a=1 js/old=1",
            "Update index, Add js/new",
        ),
        ("laptop", "^seed=1", "seed=2", "seed=1", "Conflict seed"),
        ("laptop", "^seed=1", "seed=1", "seed=1", "Present seed"),
    ] {
        let changes = compare(&files(last), &from(Some(origin), project), &volume(present));

        let found = Vec::from_iter(changes.iter().map(|it| format!("{:?} {}", it.action, it.path)));
        assert_eq!(found.join(", "), expected, "{origin} | {last} | {present}");
    }
}

#[test]
fn accepted_conflict_is_remembered_while_another_checkout_lacks_the_file() {
    let (mut manifest, mut volume) = (files("^env=0"), volume("env=0"));

    assert_eq!(deliver(&mut manifest, "!env=1", &mut volume), ["env"]);
    deliver(&mut manifest, "", &mut volume);

    assert!(compare(&manifest, &files("!env=1"), &volume).is_empty());
}

#[test]
fn accepted_conflict_recurs_only_with_another_edit() {
    let (mut manifest, mut volume) = (files("a=1"), volume("a=9"));

    assert_eq!(deliver(&mut manifest, "a=2", &mut volume), ["a"]);

    assert!(compare(&manifest, &files("a=2"), &volume).is_empty());
    assert_eq!(compare(&manifest, &files("a=3"), &volume)[0].action, FileAction::Conflict);
}

proptest! {
    #[test]
    fn every_version_arrives_in_a_volume_that_nothing_else_writes(
        versions in proptest::collection::vec("([?!]?d/[a-d]=[123] ){0,4}", 1..6),
    ) {
        let (mut manifest, mut volume) = (Vec::new(), VolumeFiles::new());

        for version in &versions {
            prop_assert_eq!(deliver(&mut manifest, version, &mut volume), [""; 0]);
        }
    }

    #[test]
    fn no_written_file_is_lost(last in tree(), project in tree(), present in tree()) {
        let (delivered, project, before) = (volume(&last), files(&project), volume(&present));
        let mut after = before.clone();

        apply(&compare(&files(&last), &project, &before), &project, &mut after);

        for (path, entry) in before.iter().filter(|(path, entry)| !entry.is_directory() && delivered.get(*path) != Some(entry)) {
            prop_assert_eq!(after.get(path), Some(entry));
        }
        for path in after.keys().filter(|path| path.contains('/')) {
            prop_assert_eq!(after.get(parent(path)), Some(&VolumeEntry::Directory));
        }
    }

    #[test]
    fn each_change_arrives_or_is_reported_also_after_an_interruption(
        last in tree(), project in tree(), present in tree(), done in 0..8_usize,
    ) {
        let (last, project, mut volume) = (files(&last), files(&project), volume(&present));
        let mut first = compare(&last, &project, &volume);
        // A delivery removes files before it writes others.
        first.sort_by_key(|change| change.action != FileAction::Remove);
        first.truncate(done);
        apply(&first, &project, &mut volume);

        let changes = compare(&last, &project, &volume);
        apply(&changes, &project, &mut volume);

        for file in project.iter().filter(|file| file.kind == ProjectFileKind::File) {
            let is_changed = last.iter().all(|old| (&old.path, &old.digest) != (&file.path, &file.digest));
            let is_reported = changes.iter().any(|change| change.path == file.path && matches!(change.action, FileAction::Conflict | FileAction::Skip));
            let has_arrived = volume.get(&file.path) == Some(&VolumeEntry::of(file));
            prop_assert!(!is_changed || is_reported != has_arrived, "{}", file.path);
        }
    }
}
