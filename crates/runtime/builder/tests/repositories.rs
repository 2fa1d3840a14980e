//! Checkouts from real servers on loopback.

#![allow(clippy::unwrap_used, reason = "a test stops where it fails")]

use std::os::fd::OwnedFd;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use builder::git_checkout::{Error, RemoteAccess, checkout};
use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};

const REPOSITORIES: &str = "
git init -qb main lib.git; cd lib.git; echo lib > file; git add .; git commit -qm 1; cd ..
git init -qb master app.git; cd app.git; mkdir docs; echo docs > docs/file; echo one > file; ln -s ../.. out
git add .; git commit -qm 1; git tag -am 1 v1; git tag both
git -c protocol.file.allow=always submodule -q add ../lib.git lib; echo two > file; git commit -qam 2; git branch both";

fn sh(directory: &Path, script: &str) -> String {
    let git = r#"git() { command git -c user.name=a -c user.email=a@a "$@"; }"#;
    let mut shell = Command::new("sh");
    shell.args(["-ec", &format!("{git}\n{script}")]).env("GIT_CONFIG_GLOBAL", "/dev/null");
    let output = shell.current_dir(directory).output().unwrap();
    assert!(output.status.success(), "{script}: {output:?}");
    String::from_utf8(output.stdout).unwrap().trim().replace('\n', " ")
}

async fn listen() -> (TcpListener, String) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    (listener, address)
}

/// Creates the repositories, and runs a server in their directory for each connection. Returns its address.
async fn serve(server: &'static str) -> (TempDir, String) {
    let directory = TempDir::new().unwrap();
    sh(directory.path(), REPOSITORIES);
    let ((listener, address), path) = (listen().await, directory.path().to_owned());
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let stream = stream.into_std().unwrap();
            stream.set_nonblocking(false).unwrap();
            let socket = OwnedFd::from(stream);
            let mut command = tokio::process::Command::new("sh");
            command.args(["-c", server]).current_dir(&path).stdin(socket.try_clone().unwrap()).stdout(socket);
            command.spawn().unwrap();
        }
    });
    (directory, address)
}

const GIT_DAEMON: &str = "git daemon --inetd --export-all --log-destination=none --base-path=$PWD";

/// Returns the output of a script in a checkout.
async fn inspect(url: &str, access: &RemoteAccess, script: &str) -> Result<String, Error> {
    let directory = TempDir::new().unwrap();
    Ok(sh(&checkout(&url.parse()?, access, directory.path()).await?.path, script))
}

#[tokio::test]
async fn references_directories_and_submodules_are_checked_out() {
    let (directory, address) = serve(GIT_DAEMON).await;
    let first = sh(directory.path(), "git -C app.git rev-parse HEAD^");

    for (suffix, script, expected) in [
        ("", "cat file lib/file; find . -name .git", "two lib"),
        ("#v1:docs", "cat file", "docs"),
        ("?submodules=0#both", "cat file; ls lib", "two"),
        (&format!("?tag=both&checksum={first:.7}"), "cat file", "one"),
        (&format!("#{first}"), "cat file", "one"),
        (&format!("#{first:.8}"), "cat file", "one"),
        ("?keep-git-dir#v1", "git describe --dirty", "v1"),
    ] {
        let output =
            inspect(&format!("git://{address}/app.git{suffix}"), &RemoteAccess::default(), script).await;
        assert_eq!(output.unwrap(), expected, "{suffix}");
    }
}

#[tokio::test]
async fn nothing_outside_of_the_repository_is_read() {
    let (directory, address) = serve(GIT_DAEMON).await;
    sh(
        directory.path(),
        "cd app.git; git config -f .gitmodules submodule.lib.url $PWD/../lib.git; git commit -qam 3",
    );

    for (suffix, expected) in [
        ("", "transport 'file' not allowed"),
        ("#v1:out", "no directory \"out\""),
        ("#v1:..", "no directory \"..\""),
        ("#v1:.git", "no directory \".git\""),
        ("#missing", "no branch, tag or commit \"missing\""),
        ("#0000000000", "no branch, tag or commit"),
        ("?checksum=0000000000", "expected checksum to match 0000000000"),
    ] {
        let error = inspect(&format!("git://{address}/app.git{suffix}"), &RemoteAccess::default(), "")
            .await
            .unwrap_err();
        assert!(error.to_string().contains(expected), "{suffix}: {error}");
    }
}

/// Returns the next connection with the header of its request.
async fn accept_request(listener: &TcpListener) -> (BufReader<TcpStream>, String) {
    let (mut stream, mut header) = (BufReader::new(listener.accept().await.unwrap().0), String::new());
    while stream.read_line(&mut header).await.unwrap() > 2 {}
    (stream, header)
}

#[tokio::test]
async fn credentials_reach_neither_submodules_nor_redirects_of_other_servers() {
    let (directory, address) = serve("busybox httpd -i -c $PWD/httpd.conf").await;
    let (other, other_address) = listen().await;
    let publish = format!(
        "echo /:user:secret > httpd.conf; cd app.git; git config -f .gitmodules submodule.lib.url http://{other_address}/a.git
         git commit -qam 3; git update-server-info"
    );
    sh(directory.path(), &publish);
    let (access, url) = (RemoteAccess::default(), format!("http://user:secret@{address}/app.git/.git"));

    tokio::select! {
        result = inspect(&url, &access, "") => panic!("{result:?}"),
        (_, header) = accept_request(&other) => assert!(!header.contains("Authorization"), "{header}"),
    }

    let (moved, moved_address) = listen().await;
    let redirect = async {
        let response =
            format!("HTTP/1.0 301 Moved\r\nLocation: http://{address}/app.git/.git/info/refs\r\n\r\n");
        accept_request(&moved).await.0.write_all(response.as_bytes()).await.unwrap();
    };
    let url = format!("http://user:secret@{moved_address}/a.git");
    let error = tokio::join!(inspect(&url, &access, ""), redirect).0.unwrap_err().to_string();
    assert!(error.contains("error: 301") && !error.contains("secret"), "{error}");
}

#[tokio::test]
async fn cancellation_ends_the_helpers_of_git() {
    let (listener, address) = listen().await;
    let (access, url) = (RemoteAccess::default(), format!("http://{address}/a.git"));

    let mut connection = tokio::select! {
        result = inspect(&url, &access, "") => panic!("{result:?}"),
        (connection, _) = accept_request(&listener) => connection,
    };

    let closed = tokio::time::timeout(Duration::from_secs(30), connection.read_u8()).await;
    assert!(closed.unwrap().is_err());
}

#[tokio::test]
async fn silent_server_and_missing_git_are_errors() {
    let (_listener, address) = listen().await;
    let url = format!("git://{address}/a");
    let impatient = RemoteAccess { timeout: Duration::from_millis(100), ..RemoteAccess::default() };
    let without_git = RemoteAccess { search_path: "/nonexistent".to_owned(), ..RemoteAccess::default() };

    assert!(matches!(inspect(&url, &impatient, "").await, Err(Error::Timeout { .. })));
    assert!(matches!(inspect(&url, &without_git, "").await, Err(Error::NotInstalled)));
}

#[tokio::test]
async fn submodule_has_its_files_if_another_one_needs_a_second_attempt() {
    let ((directory, address), (other, static_address)) =
        (serve(GIT_DAEMON).await, serve("busybox httpd -i").await);
    sh(other.path(), "git -C lib.git update-server-info");
    let add = format!(
        "cd app.git; git -c protocol.file.allow=always submodule -q add {}/lib.git static
         git config -f .gitmodules submodule.static.url http://{static_address}/lib.git/.git; git commit -qam 3",
        other.path().display()
    );
    sh(directory.path(), &add);

    let files =
        inspect(&format!("git://{address}/app.git"), &RemoteAccess::default(), "cat lib/file static/file")
            .await;

    assert_eq!(files.unwrap(), "lib lib");
}
