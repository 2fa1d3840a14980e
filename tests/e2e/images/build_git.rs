//! Git repositories as sources of `ADD` and as build contexts, over HTTP and SSH.

use std::fs;
use std::path::Path;

use crate::support::{BackgroundProcess, CommandOutput, Lab, PYTHON, eventually, image_archive, tests_dir};

const SETUP: &str = r#"
mkdir -p context /run/sshd; echo s3cret > token; echo Bearer s3cret > header
for key in host_key key other_key; do ssh-keygen -q -t ed25519 -N '' -f $key; done
git init -qb main lib.git; cd lib.git; echo lib > file; git add .; git commit -qm 1; cd ..
git init -qb main app.git; cd app.git; git -c protocol.file.allow=always submodule -q add ../lib.git lib
mkdir web; echo one > file; echo web > web/file
printf 'FROM busybox\nCOPY . /app\n' | tee Dockerfile > web/Dockerfile
git add .; git commit -qm 1; git tag v1"#;

const URL: &str = "http://127.0.0.1:8000/app.git";
const URL_WITH_TOKEN: &str = "http://x-access-token:s3cret@127.0.0.1:8000/app.git";

/// A host with repositories in a directory.
struct Host<'a> {
    lab: Lab,
    dir: &'a Path,
}

impl Host<'_> {
    fn sh(&self, script: &str) -> CommandOutput {
        let git =
            r#"git() { GIT_CONFIG_GLOBAL=/dev/null command git -c user.name=a -c user.email=a@a "$@"; }"#;
        self.lab.sh("m1", &format!("set -e; {git}; cd {}; {script}", self.dir.display()))
    }

    fn build(&self, flags: &str, instructions: &str) -> CommandOutput {
        fs::write(self.dir.join("context/Dockerfile"), format!("FROM busybox\n{instructions}")).unwrap();
        self.sh(&format!("drover build -t app {flags} context"))
    }

    /// Returns the output of a script in the last image.
    fn inspect(&self, script: &str) -> String {
        self.sh(&format!("drover run --rm --network none -w /app app sh -c '{script}'"))
            .success()
            .replace('\n', " ")
    }

    fn image_id(&self) -> String {
        self.sh("drover images -q app").success()
    }
}

#[test]
fn repositories_are_sources_and_contexts() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().display().to_string();
    // The user of the daemon has access, which builds must not get.
    fs::write(dir.path().join(".gitconfig"), "[http]\nextraHeader = Authorization: Bearer s3cret\n").unwrap();
    fs::write(dir.path().join(".netrc"), "default login x-access-token password s3cret\n").unwrap();
    let config = format!("{path}/.gitconfig");
    let variables =
        [("HOME", &*path), ("GIT_CONFIG_GLOBAL", &config), ("HTTP_PROXY", "http://127.0.0.1:8000")];
    let host = Host { lab: Lab::start_with_variables("build-git", 1, 0, &[], &variables), dir: dir.path() };
    host.lab.load_on_all_hosts(&image_archive("busybox"));
    host.sh(SETUP).success();
    let script = tests_dir().join("e2e/support/git_server.py").display().to_string();
    let _server = BackgroundProcess::start(host.lab.command_on("m1", &[PYTHON, &script, &path]));
    eventually("the server answers", || host.sh("curl -sS http://127.0.0.1:8000/").into_result());

    moved_branch_is_never_stale(&host);
    credentials_of_urls_are_not_kept(&host);
    contexts(&host);
    only_the_client_has_credentials(&host);
    ssh_uses_the_agent_of_the_client(&host);
}

fn moved_branch_is_never_stale(host: &Host<'_>) {
    let add = format!("ADD --chown=7 {URL_WITH_TOKEN}#main /app");
    host.build("", &add).success();
    assert_eq!(
        host.inspect("cat file lib/file; stat -c %u:%a file web; find -name .git"),
        "one lib 7:644 7:755"
    );
    let first = host.image_id();
    host.build("", &add).success();
    assert_eq!(host.image_id(), first, "the same commit is cached");
    let commit = host.sh("cd app.git; git rev-parse HEAD; echo two > file; git commit -qam 2").success();

    host.build("", &add).success();

    assert_eq!(host.inspect("cat file"), "two");
    host.build("", &format!("ADD --checksum={commit} {URL_WITH_TOKEN} /app"))
        .fails_with(&["line 2", "expected checksum"]);
}

fn credentials_of_urls_are_not_kept(host: &Host<'_>) {
    // Only the proxy knows this name.
    let url = URL_WITH_TOKEN.replace("127.0.0.1:8000", "git.invalid");
    host.build("", &format!("ADD --keep-git-dir {url}#v1 /app")).success();

    assert_eq!(
        host.inspect("ls .git/HEAD; grep -rli -e s3cret -e authorization .; cat file"),
        ".git/HEAD one"
    );
    for output in [
        host.sh("drover history --no-trunc app").prints(&["git.invalid/app.git"]),
        host.build("", &format!("ADD {url}#missing /app")).fails_with(&["no branch, tag or commit"]),
        host.sh(&format!("! drover build {url}#missing 2>&1")).prints(&["no branch, tag or commit"]),
    ] {
        assert!(!output.contains("s3cret"), "{output}");
    }
}

fn contexts(host: &Host<'_>) {
    host.sh(&format!("drover build -t app {URL_WITH_TOKEN}#v1:web")).success();
    assert_eq!(host.inspect("ls; cat file"), "Dockerfile file web");

    host.sh(&format!("drover build -t app --build-arg BUILDKIT_CONTEXT_KEEP_GIT_DIR=1 {URL_WITH_TOKEN}"))
        .success();
    assert_eq!(host.inspect("ls .git/HEAD; cat file lib/file"), ".git/HEAD two lib");

    host.build(&format!("--build-context other={URL_WITH_TOKEN}#v1"), "COPY --from=other file /app/")
        .success();
    assert_eq!(host.inspect("cat *"), "one");
}

fn only_the_client_has_credentials(host: &Host<'_>) {
    for (secret, url, refusal) in [
        ("GIT_AUTH_TOKEN,src=token", URL, "needs valid credentials"),
        ("GIT_AUTH_HEADER.127.0.0.1:8000,src=header", URL, "needs valid credentials"),
        ("HTTP_AUTH_TOKEN_127.0.0.1,src=token", "http://127.0.0.1:8000/key.pub", "401"),
    ] {
        let add = format!("ADD {url} /app/");

        host.build(&format!("--secret id={secret}"), &add).success();

        host.build("", &add).fails_with(&[refusal]);
    }
    host.build("--secret id=GIT_AUTH_HEADER,src=key", &format!("ADD {URL} /")).fails_with(&["one line"]);
}

fn ssh_uses_the_agent_of_the_client(host: &Host<'_>) {
    let dir = host.dir.display();
    let config = format!(
        "ListenAddress 127.0.0.1:22\nHostKey {dir}/host_key\nAuthorizedKeysFile {dir}/key.pub\nStrictModes no\nUsePAM no\nPidFile none\n"
    );
    fs::write(host.dir.join("sshd_config"), config).unwrap();
    let start = |argv: &[&str]| BackgroundProcess::start(host.lab.command_on("m1", argv));
    let _server = start(&["sshd", "-D", "-e", "-f", &format!("{dir}/sshd_config")]);
    let _agent = start(&["ssh-agent", "-D", "-a", &format!("{dir}/agent")]);
    eventually("server and agent answer", || {
        host.sh("SSH_AUTH_SOCK=agent ssh-add other_key; ssh-keyscan -t ed25519 127.0.0.1").into_result()
    });
    let (add, flag) =
        (format!("ADD root@127.0.0.1:{dir}/app.git /app"), format!("--ssh default={dir}/agent"));
    host.build("", &add).fails_with(&["--ssh default"]);
    host.build(&flag, &add).fails_with(&["Permission denied"]);
    host.sh("SSH_AUTH_SOCK=agent ssh-add key").success();

    host.build(&flag, &add).success();

    assert_eq!(host.inspect("cat file lib/file"), "two lib");
}
