//! Where the files of a build come from: URLs, standard input, and Dockerfiles outside of the build context.

use std::fs::{self, File};
use std::path::Path;
use std::process::Command;
use std::time::{Duration, UNIX_EPOCH};

use crate::support::{BackgroundProcess, Client, CommandOutput, Lab, eventually};

const DOWNLOADS: &str = "FROM busybox
ADD --chown=7:8 http://127.0.0.1:8000/tool.txt /srv/
ADD --chmod=755 http://127.0.0.1:8000/tool.txt http://127.0.0.1:8000/files.tar.xz /other/
ADD --unpack=true --checksum=sha256:DIGEST http://127.0.0.1:8000/files.tar.xz /unpacked/
RUN --mount=type=cache,target=/new/cache --mount=type=tmpfs,target=/etc/memory touch /new/cache/x /etc/memory/x
CMD stat -c '%n %a %u:%g %Y' /srv/tool.txt /other/*; ls /unpacked; [ ! -e /new ] && [ ! -e /etc/memory ]
";
const DOWNLOADS_OUTPUT: &str = "/srv/tool.txt 600 7:8 1234567890\n/other/files.tar.xz 755 0:0 1234567890\n\
                                /other/tool.txt 755 0:0 1234567890\npacked";

const FORMS: &str = "# syntax=docker/dockerfile:1
FROM busybox AS files
WORKDIR /app
COPY --chmod=u=rwx,go= packed yarn.lock* site/tool.txt /app
COPY --parents **/Dockerfile ./
ADD --chown=100:200 site/files.tar.xz unpacked/
RUN cat << END > document
hello
END
COPY packed /etc/hosts
COPY packed /etc/resolv.conf
COPY packed /dev/x
FROM files
COPY --from=files /etc/hosts /etc/resolv.conf /dev/x special/
CMD stat -c %a:%Y tool.txt; stat -c %u:%g unpacked/*; ls Dockerfile site/*; cat document special/*
";

#[test]
fn files_come_from_urls_and_standard_input() {
    let lab = Lab::start("build-sources", 1, 0);
    let clients = Client::both(&lab, "m1");
    clients[0].load("busybox");
    let dir = tempfile::tempdir().unwrap();
    create_site(dir.path());
    let site = dir.path().join("site").display().to_string();
    let server = ["busybox", "httpd", "-f", "-p", "127.0.0.1:8000", "-h", &site];
    let _server = BackgroundProcess::start(lab.command_on("m1", &server));
    eventually("the server answers", || {
        lab.sh("m1", "curl -sSf http://127.0.0.1:8000/tool.txt").into_result()
    });

    for client in clients {
        downloads(client, dir.path());
        errors_of_downloads_name_their_url(client, dir.path());
        contexts(client, dir.path());
        forms_of_the_reference(client, dir.path());
    }
    build_counts_as_a_use_of_its_base(&lab);
}

/// The garbage collection removes images by the time of their last use, which only the index shows.
fn build_counts_as_a_use_of_its_base(lab: &Lab) {
    let id = lab.drover("m1", "image inspect --format {{.Id}} busybox").success();
    let path = lab.host_dir("m1").join("data/images/images.json");
    let read_index = || serde_json::from_slice::<serde_json::Value>(&fs::read(&path).unwrap()).unwrap();
    lab.run_lab("kill", &["--daemon", "m1"]).success();
    let mut index = read_index();
    index["images"][&id]["used_ms"] = 1.into();
    fs::write(&path, index.to_string()).unwrap();
    lab.run_lab("start", &["m1"]).success();

    lab.sh("m1", "printf 'FROM busybox\nLABEL used=yes' | drover build -").success();

    assert!(read_index()["images"][&id]["used_ms"].as_u64().unwrap() > 1);
}

/// Creates the files that the server has, and a build context.
fn create_site(dir: &Path) {
    let (site, context) = (dir.join("site"), dir.join("context"));
    for directory in [&site, &context] {
        fs::create_dir(directory).unwrap();
    }
    for (path, text) in [
        ("packed", "text"),
        ("site/tool.txt", "tool"),
        ("site/index.html", "page"),
        ("context/file", "from the context"),
        ("context/Dockerfile", "FROM busybox\nCOPY file /file\nCMD cat /file"),
        ("context/Other", "FROM busybox\nCOPY file /file\nCMD cat /file; echo other"),
        ("site/Dockerfile", "FROM busybox\nCMD echo alone"),
    ] {
        fs::write(dir.join(path), text).unwrap();
    }
    for arguments in [
        ["-cJf", "site/files.tar.xz", "-C", ".", "packed"],
        ["-cjf", "site/context.tar.bz2", "-C", "context", "."],
        ["-cf", "context.tar", "-C", "context", "."],
    ] {
        CommandOutput::run(Command::new("tar").args(arguments).current_dir(dir)).success();
    }
    for name in ["tool.txt", "files.tar.xz"] {
        let time = UNIX_EPOCH + Duration::from_secs(1_234_567_890);
        File::open(site.join(name)).unwrap().set_modified(time).unwrap();
    }
}

/// Builds from a directory with a Dockerfile alone.
fn build(client: Client<'_>, dir: &Path, dockerfile: &str) -> CommandOutput {
    let context = dir.join("alone");
    fs::create_dir_all(&context).unwrap();
    fs::write(context.join("Dockerfile"), dockerfile).unwrap();
    client.run(&format!("build --network none -t downloads {}", context.display()))
}

fn downloads(client: Client<'_>, dir: &Path) {
    let digest = CommandOutput::run(Command::new("sha256sum").arg(dir.join("site/files.tar.xz"))).success();
    let digest = digest.split_whitespace().next().unwrap();

    build(client, dir, &DOWNLOADS.replace("DIGEST", digest)).success();

    assert_eq!(
        client.run("run --rm downloads").into_result().unwrap_or_else(|error| error),
        DOWNLOADS_OUTPUT
    );
    let layers =
        |image: &str| client.run(&format!("inspect --format '{{{{len .RootFS.Layers}}}}' {image}")).success();
    let count = |image: &str| layers(image).parse::<usize>().unwrap();
    assert_eq!(count("downloads"), count("busybox") + 3, "mounts leave no layer");
}

fn forms_of_the_reference(client: Client<'_>, dir: &Path) {
    fs::write(dir.join("Dockerfile"), FORMS).unwrap();

    client.run(&format!("build --network none -t forms {}", dir.display())).success();

    let expected = "700:1234567890\n100:200\nDockerfile\nsite/Dockerfile\nhello\ntexttexttext";
    assert_eq!(client.run("run --rm forms").success(), expected);
}

fn errors_of_downloads_name_their_url(client: Client<'_>, dir: &Path) {
    for (instruction, expected) in [
        (
            "ADD http://127.0.0.1:8000/missing /",
            "failed to GET http://127.0.0.1:8000/missing with status 404 Not Found",
        ),
        ("ADD http://127.0.0.1:8000/ /dir/", "cannot determine filename from url: http://127.0.0.1:8000/"),
        ("ADD http://127.0.0.1:8000/a.git /", "a.git/' not found"),
        ("COPY http://127.0.0.1:8000/tool.txt /", "source can't be a URL for COPY"),
        (
            "ADD --checksum=sha256:0000000000000000000000000000000000000000000000000000000000000000 \
             http://127.0.0.1:8000/tool.txt /",
            "digest mismatch: http://127.0.0.1:8000/tool.txt has sha256:",
        ),
    ] {
        build(client, dir, &format!("FROM busybox\n{instruction}")).fails_with(&[expected]);
    }
}

fn contexts(client: Client<'_>, dir: &Path) {
    let outside = dir.join("Outside");
    fs::write(&outside, "FROM busybox\nCOPY file /file\nCMD cat /file; echo outside").unwrap();
    let (program, dir) = (client.program, dir.display());
    for (command, expected) in [
        ("build -t sources http://127.0.0.1:8000/Dockerfile".to_owned(), "alone"),
        ("build -t sources http://127.0.0.1:8000/context.tar.bz2".to_owned(), "from the context"),
        (
            "build -t sources -f Other http://127.0.0.1:8000/context.tar.bz2".to_owned(),
            "from the contextother",
        ),
        (format!("build -t sources - < {dir}/site/Dockerfile"), "alone"),
        (format!("build -t sources - < {dir}/context.tar"), "from the context"),
        (format!("build -t sources -f Other - < {dir}/context.tar"), "from the contextother"),
        (format!("build -t sources -f - {dir}/context < {dir}/Outside"), "from the contextoutside"),
        (format!("build -t sources -f {dir}/Outside {dir}/context"), "from the contextoutside"),
    ] {
        client.lab.sh(client.host, &format!("{program} {command}")).success();

        assert_eq!(client.run("run --rm sources").success(), expected, "{program} {command}");
    }
    // The docker client runs git itself.
    if program == "drover" {
        client.run("build https://127.0.0.1/a.git").fails_with(&["git ls-remote failed"]);
    }
}
