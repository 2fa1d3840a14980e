use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt, chown, symlink};
use std::process::Command;

use dockerfile::{Dockerfile, InstructionKind};
use tempfile::TempDir;

use super::*;

/// A build context or stage, and the image that is copied to.
struct Trees {
    source: TempDir,
    target: TempDir,
}

impl Trees {
    /// Creates the files of both sides, each with its path as the content.
    fn new(source: &[&str], target: &[&str]) -> Self {
        let trees = Self { source: TempDir::new().unwrap(), target: TempDir::new().unwrap() };
        for (dir, files) in [(&trees.source, source), (&trees.target, target)] {
            for file in files {
                let path = dir.path().join(file);
                fs::create_dir_all(path.parent().unwrap()).unwrap();
                fs::write(path, file).unwrap();
            }
        }
        trees
    }

    fn prepare(&self, instruction: &str) -> Result<CopyStep, String> {
        let file = Dockerfile::parse(&format!("FROM a\n{instruction}")).unwrap();
        let (copy, kind) = match &file.stages[0].instructions[0].kind {
            InstructionKind::Copy(copy) => (copy, CopyKind::Copy),
            InstructionKind::Add(copy) => (copy, CopyKind::Add),
            other => panic!("{other:?}"),
        };
        CopyStep::prepare(copy, kind, &Root::open(self.source.path()).unwrap(), Vec::new(), "/srv")
            .map_err(|error| format::error_chain(&error))
    }

    fn run(&self, instruction: &str) -> Result<(), String> {
        let (source, target) = (Root::open(self.source.path()), Root::open(self.target.path()));
        self.prepare(instruction)?
            .execute(&source.unwrap(), &target.unwrap())
            .map_err(|error| format::error_chain(&error))
    }

    /// Changes the sources.
    fn sh(&self, script: &str) {
        shell(self.source.path(), script);
    }

    /// Returns everything but directories below a directory of the target.
    fn files(&self, path: &str) -> String {
        shell(&self.target.path().join(path), r"find . ! -type d -printf '%P\n' | LC_ALL=C sort")
    }

    fn stat(&self, format: &str, paths: &str) -> String {
        shell(self.target.path(), &format!("stat -c {format} {paths}"))
    }

    fn read(&self, path: &str) -> String {
        fs::read_to_string(self.target.path().join(path)).unwrap_or_else(|error| error.kind().to_string())
    }
}

fn shell(directory: &Path, script: &str) -> String {
    let output = Command::new("sh").args(["-ec", script]).current_dir(directory).output().unwrap();
    assert!(output.status.success(), "{script}: {output:?}");
    String::from_utf8(output.stdout).unwrap().trim().replace('\n', " ")
}

#[test]
fn destinations_are_absolute() {
    for (working_dir, path, expected) in [
        ("", "a", "/a"),
        ("/srv", "a", "/srv/a"),
        ("/srv", "a/", "/srv/a/"),
        ("/srv", ".", "/srv/"),
        ("/srv/x", "a/..", "/srv/x/"),
        ("/srv", "../x/./y", "/x/y"),
        ("/srv", "/", "/"),
        ("", ".", "/"),
    ] {
        assert_eq!(destination(working_dir, path), expected, "{working_dir} {path}");
    }
}

#[test]
#[ignore = "needs root"]
fn file_replaces_a_link_in_a_directory_and_keeps_its_target() {
    let trees = Trees::new(&["sh"], &["bin/busybox"]);
    symlink("busybox", trees.target.path().join("bin/sh")).unwrap();

    trees.run("COPY sh /bin/").unwrap();
    trees.run("COPY <<sh /bin/\ntext\nsh").unwrap();

    assert_eq!((trees.read("bin/busybox"), trees.read("bin/sh")), ("bin/busybox".into(), "text\n".into()));
    symlink("busybox", trees.target.path().join("bin/ls")).unwrap();
    trees.run("COPY sh /bin/ls").unwrap();
    assert_eq!(trees.read("bin/busybox"), "sh", "a link that is the destination itself is followed");
}

#[test]
#[ignore = "needs root"]
fn files_of_a_stage_keep_their_owner() {
    let trees = Trees::new(&["dir/a"], &[]);
    chown(trees.source.path().join("dir/a"), Some(7), Some(8)).unwrap();
    let owner = |path: &str| {
        let metadata = fs::metadata(trees.target.path().join(path)).unwrap();
        (metadata.uid(), metadata.gid())
    };

    for (instruction, expected) in [
        ("COPY --from=b dir /stage/", (7, 8)),
        ("COPY --from=b --chown=9 dir /stage/", (9, 9)),
        ("COPY dir /stage/", (0, 0)),
    ] {
        trees.run(instruction).unwrap();
        assert_eq!(owner("stage/a"), expected, "{instruction}");
    }
    let before = trees.prepare("COPY --from=b dir /").unwrap().inputs;
    chown(trees.source.path().join("dir/a"), Some(1), None).unwrap();
    assert_ne!(trees.prepare("COPY --from=b dir /").unwrap().inputs, before, "the owner is part of the key");
}

#[test]
#[ignore = "needs root"]
fn excluded_files_are_left_out() {
    let trees = Trees::new(&["home.txt", "home.rs", "dir/a", "dir/b"], &[]);
    fs::hard_link(trees.source.path().join("dir/a"), trees.source.path().join("dir/c")).unwrap();

    trees.run("COPY --exclude=*.txt hom* /x/").unwrap();
    trees.run("COPY --exclude=a dir /x/").unwrap();

    assert_eq!(
        (trees.read("x/home.rs"), trees.read("x/home.txt")),
        ("home.rs".into(), "entity not found".into())
    );
    assert_eq!((trees.read("x/a"), trees.read("x/c")), ("entity not found".into(), "dir/a".into()));
}

#[test]
#[ignore = "needs root"]
fn several_files_need_a_directory() {
    let trees = Trees::new(&["a.txt", "b.txt", "dir/c"], &["old/x", "app/x"]);

    trees.run("COPY *.txt /old").unwrap();
    trees.run("COPY a.txt b.txt /app").unwrap();
    trees.run("COPY dir a.txt /created").unwrap();

    assert_eq!(trees.read("old/b.txt"), "b.txt");
    assert_eq!([trees.files("app"), trees.files("created")], ["a.txt b.txt x", "a.txt c"]);
    for refused in ["COPY *.txt /new", "COPY a.txt b.txt /old/x"] {
        assert_eq!(trees.run(refused), Err(CopyError::NotADirectory.to_string()), "{refused}");
    }
}

#[test]
#[ignore = "needs root"]
fn parents_are_kept_below_the_pivot() {
    let trees = Trees::new(&["x/y/a", "x/z/b"], &[]);

    trees.run("COPY --parents x/y/a x/z /all/").unwrap();
    trees.run("COPY --parents ./x/./*/a /some/").unwrap();

    assert_eq!((trees.read("all/x/y/a"), trees.read("all/x/z/b")), ("x/y/a".into(), "x/z/b".into()));
    assert_eq!(trees.read("some/y/a"), "x/y/a");
}

#[test]
#[ignore = "needs root"]
fn names_need_not_be_text() {
    use std::os::unix::ffi::OsStrExt;
    let trees = Trees::new(&[], &[]);
    let name = Path::new(std::ffi::OsStr::from_bytes(b"caf\xe9.txt"));
    fs::write(trees.source.path().join(name), "x").unwrap();

    trees.run("COPY *.txt /").unwrap();

    assert!(trees.target.path().join(name).exists());
}

#[test]
#[ignore = "needs root"]
fn add_extracts_only_archives() {
    let trees = Trees::new(&["a", "text.tar.xz"], &[]);
    let tar = |arguments: &[&str]| {
        assert!(
            Command::new("tar").args(arguments).current_dir(trees.source.path()).status().unwrap().success()
        );
    };
    tar(&["--format=v7", "-cf", "old", "a"]);
    tar(&["-czf", "gzip", "a"]);
    tar(&["-cJf", "xz", "a"]);
    tar(&["-cjf", "bzip2", "a"]);
    fs::write(trees.source.path().join("text.tar.xz"), b"\xfd7zXZ\0...").unwrap();

    for (instruction, extracted) in [
        ("ADD old /old", "old/a"),
        ("ADD gzip /gzip", "gzip/a"),
        ("ADD xz /xz", "xz/a"),
        ("ADD bzip2 /bzip2", "bzip2/a"),
        ("ADD a /b", "b"),
    ] {
        trees.run(instruction).unwrap();
        assert_eq!(trees.read(extracted), "a", "{instruction}");
    }
    trees.run("ADD --unpack=false old text.tar.xz /packed/").unwrap();
    assert!(trees.target.path().join("packed/old").is_file());
    assert!(trees.target.path().join("packed/text.tar.xz").is_file(), "a damaged archive is a file");
}

#[test]
fn addresses_are_no_files() {
    let trees = Trees::new(&["a"], &[]);

    for instruction in ["COPY https://127.0.0.1/a /", "COPY git@127.0.0.1:a /"] {
        assert_eq!(trees.run(instruction).unwrap_err(), "source can't be a URL for COPY");
    }
}

#[test]
#[ignore = "needs root"]
fn permissions_are_kept_or_set() {
    let trees = Trees::new(&["run.sh"], &[]);
    fs::set_permissions(trees.source.path().join("run.sh"), fs::Permissions::from_mode(0o750)).unwrap();
    let mode = |path: &str| fs::metadata(trees.target.path().join(path)).unwrap().mode() & 0o7777;

    trees.run("COPY run.sh /kept").unwrap();
    trees.run("COPY --chmod=711 run.sh /set").unwrap();

    assert_eq!((mode("kept"), mode("set")), (0o750, 0o711));
}

#[test]
#[ignore = "needs root"]
fn wildcards_need_no_match() {
    let trees = Trees::new(&["package.json"], &[]);

    trees.run("COPY package.json yarn.lock* missing/*.js ./").unwrap();
    trees.run("COPY nothing* /none/").unwrap();

    assert_eq!(trees.files(""), "srv/package.json");
    assert!(trees.run("COPY package.json yarn.lock ./").unwrap_err().ends_with("yarn.lock"));
}

#[test]
#[ignore = "needs root"]
fn two_stars_are_any_number_of_parents() {
    for (arguments, expected) in [
        ("--parents **/p", "a/b/p a/p p"),
        ("--parents a/./**/p", "b/p p"),
        ("--parents a/**", "a/b/p a/b/q a/p"),
        ("--parents --exclude=a/b **/p", "a/p p"),
        ("--parents --exclude=a/*/q a", "a/b/p a/p"),
        ("a/**", "p q"),
    ] {
        let trees = Trees::new(&["p", "a/p", "a/b/p", "a/b/q"], &[]);

        trees.run(&format!("COPY {arguments} /")).unwrap();

        assert_eq!(trees.files(""), expected, "{arguments}");
    }
}

#[test]
#[ignore = "needs root"]
fn parents_keep_their_metadata_and_links() {
    let trees = Trees::new(&["data/app/lib.1"], &["data/x"]);
    trees.sh("chown -R 7 data; chmod 700 data/app; ln -s lib.1 data/app/lib");

    trees.run("COPY --from=b --parents /data/app/lib* /").unwrap();

    assert_eq!(trees.stat("%u", "data data/app"), "0 7");
    assert_eq!(trees.stat("%A", "data/app data/app/lib"), "drwx------ lrwxrwxrwx");
}

#[test]
#[ignore = "needs root"]
fn symbolic_modes_depend_on_each_file() {
    let trees = Trees::new(&["d/text", "d/tool"], &[]);
    trees.sh("chmod 700 d d/tool; chmod 600 d/text");

    trees.run("COPY --chmod=u=rwX,g=rX,o= . /x").unwrap();
    trees.run("COPY --chmod=+x <<E /script\nE").unwrap();

    assert_eq!(trees.stat("%a", "x x/d x/d/text x/d/tool script"), "750 750 640 750 755");
}

#[test]
#[ignore = "needs root"]
fn flags_apply_to_the_content_of_archives() {
    let trees = Trees::new(&["d/a", "d/b"], &[]);
    trees.sh("chmod 644 d/a; tar --owner=5 --group=6 -cf files.tar d");

    trees.run("ADD files.tar /kept/").unwrap();
    trees.run("ADD --chown=100:200 --chmod=g+w --exclude=*/b files.tar /app/").unwrap();

    assert_eq!(trees.stat("%u:%g:%a", "kept/d/a app app/d/a"), "5:6:644 100:200:755 100:200:664");
    assert_eq!(trees.files("app"), "d/a");
}

#[test]
#[ignore = "needs root"]
fn link_replaces_symbolic_links_of_the_destination() {
    let trees = Trees::new(&["a", "b"], &["real/x"]);
    symlink("real", trees.target.path().join("link")).unwrap();

    for instruction in ["COPY --link none* /link/", "COPY a /link/", "COPY --link b /link/"] {
        trees.run(instruction).unwrap();
    }

    assert_eq!(trees.files(""), "link/b real/a real/x");
}

#[test]
#[ignore = "needs root"]
fn copies_keep_their_times() {
    let trees = Trees::new(&["d/e/a"], &[]);
    trees.sh("ln -s a d/e/l; touch -hd @1000.5 d/e/* d/e d");
    let started = std::time::SystemTime::now();

    for instruction in ["COPY d /x", "COPY --parents d/e/a /", "COPY <<E /new\nE"] {
        trees.run(instruction).unwrap();
    }

    assert_eq!(trees.stat("%.1Y", "x x/e x/e/a x/e/l d d/e/a"), ["1000.5"; 6].join(" "));
    assert!(fs::metadata(trees.target.path().join("new")).unwrap().modified().unwrap() >= started);
}

#[test]
#[ignore = "needs root"]
fn inputs_change_with_everything_that_changes_the_result() {
    let trees = Trees::new(&["d/a", "f"], &[]);
    trees.sh(r"ln d/a d/b; ln -s d/a l; touch $(printf 'n\351')");
    let inputs = |arguments: &str| trees.prepare(&format!("COPY {arguments} /x")).unwrap().inputs;

    for (arguments, edit) in [
        ("--exclude=a d", "echo new > d/a"),
        ("--parents d/a", "chmod 700 d"),
        ("--parents --from=b d/a", "chown 7 d"),
        ("--parents l", "ln -sf d/b l"),
        ("n*", r"mv n* $(printf 'n\352')"),
        ("optional*", "touch optional"),
    ] {
        let before = inputs(arguments);
        trees.sh(edit);
        assert_ne!(inputs(arguments), before, "{arguments} after {edit}");
    }
    for flag in ["--parents", "--link", "--chmod=+x", "--chown=1", "--exclude=f"] {
        assert_ne!(inputs(&format!("{flag} f")), inputs("f"), "{flag}");
    }
}
