//! Building images from Dockerfiles, with the docker client and with Drover's own.

use std::fs;
use std::path::Path;

use crate::support::{BackgroundProcess, Client, Lab, eventually};

const DOCKERFILE: &str = r#"# syntax=docker/dockerfile:1
ARG BASE=busybox
FROM $BASE AS tools
ARG GREETING=hello
ENV NAME=world
RUN mkdir /out && \
    # a comment between continued lines
    echo "$GREETING $NAME" > /out/text

FROM ${BASE}
LABEL tier=web
WORKDIR /srv/app
COPY --from=tools --chown=7:8 /out/text greeting.txt
COPY site/*.html site/
COPY <<EOF config/settings
name = $PATH
EOF
ADD files.tar /unpacked/
RUN <<EOF
set -e
rm /etc/removed 2>/dev/null || true
stat -c '%u:%g' greeting.txt > owner
ln -s /srv/app/site /site
EOF
USER 7
EXPOSE 8080
CMD cat greeting.txt owner; ls site /unpacked; id -u
"#;
const OUTPUT: &str = "good morning world\n7:8\n/unpacked:\npacked\n\nsite:\na.html\nb.html\n7";

/// What the files and variables of stages mean to each other.
const STAGES: &str = r#"FROM busybox AS note
RUN echo from a trigger > /note

FROM busybox AS parent
ARG LEVEL=inherited
ENV PATH=/opt/bin:$PATH
RUN touch /owned && chown 7:8 /owned
ONBUILD COPY --from=note /note /note
ONBUILD RUN <<EOF
cat /note > /trigger
EOF

FROM parent
COPY --from=parent /owned /copied
COPY --chmod=755 <<ls /bin/
#!/bin/sh
echo replaced
ls
RUN --mount=type=cache,target=/$LEVEL [ ! -d /inherited ] || cat <<EOF > /text
$LEVEL
EOF
CMD stat -c %u:%g /copied; cat /trigger /text; /bin/ls; echo $PATH
"#;
const STAGES_OUTPUT: &str = "7:8\nfrom a trigger\ninherited\nreplaced\n\
                             /opt/bin:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

#[test]
fn images_are_built_cached_and_committed() {
    let lab = Lab::start("build", 1, 0);
    let clients = Client::both(&lab, "m1");
    clients[0].load("busybox");
    let dir = tempfile::tempdir().unwrap();
    let context = dir.path().join("context");
    create_context(&context);
    let build = format!("build --build-arg 'GREETING=good morning' -t shop:1 {}", context.display());

    let [drover, docker] = clients;
    docker.run(&build).prints(&["Step 1/", "Successfully built", "Successfully tagged shop:1"]);
    assert_eq!(docker.run("run --rm shop:1").success(), OUTPUT);
    let id = docker.run("inspect --format {{.Id}} shop:1").success();

    for client in clients {
        client.run(&build).prints(&["Using cache"]);
        assert_eq!(client.run(&build.replacen("build", "build -q", 1)).success(), id);
        errors_name_their_cause(client, dir.path());
        containers_are_committed(client);
        stages_use_each_other(client, dir.path());
    }
    interrupted_build_leaves_nothing(drover, dir.path());
    drover.run("builder prune -f").prints(&["Total reclaimed space"]);
    drover.run("image history shop:1").prints(&["WORKDIR /srv/app"]);
    lab.wait_until_clean();
}

fn create_context(context: &Path) {
    fs::create_dir_all(context.join("site")).unwrap();
    for (name, text) in [
        ("Dockerfile", DOCKERFILE),
        (".dockerignore", "*.log\nsite/draft.html\n"),
        ("huge.log", "ignored"),
        ("site/a.html", "a"),
        ("site/b.html", "b"),
        ("site/draft.html", "not yet"),
        ("packed", "content of the archive"),
    ] {
        fs::write(context.join(name), text).unwrap();
    }
    let archive = std::process::Command::new("tar")
        .args(["--remove-files", "-cf", "files.tar", "packed"])
        .current_dir(context)
        .status();
    assert!(archive.unwrap().success());
}

fn errors_name_their_cause(client: Client<'_>, dir: &Path) {
    for (text, expected) in [
        ("FROM busybox\nRUNN true", "on line 2: unknown instruction: RUNN (did you mean RUN?)"),
        (
            "FROM busybox\nCOPY missing /",
            "file not found in build context or excluded by .dockerignore: missing",
        ),
        (
            "FROM busybox\nRUN echo why; exit 3",
            "The command '/bin/sh -c echo why; exit 3' returned a non-zero code: 3",
        ),
    ] {
        let context = dir.join("failing");
        fs::create_dir_all(&context).unwrap();
        fs::write(context.join("Dockerfile"), text).unwrap();

        client.run(&format!("build {}", context.display())).fails_with(&[expected]);
    }
    assert_eq!(client.run("ps -aq").success(), "", "nothing is left of failed builds");
}

fn stages_use_each_other(client: Client<'_>, dir: &Path) {
    let context = dir.join("stages");
    fs::create_dir_all(&context).unwrap();
    fs::write(context.join("Dockerfile"), STAGES).unwrap();

    client.run(&format!("build --network none -t stages {}", context.display())).success();

    assert_eq!(client.run("run --rm stages").success(), STAGES_OUTPUT);
}

fn interrupted_build_leaves_nothing(client: Client<'_>, dir: &Path) {
    let context = dir.join("endless");
    fs::create_dir_all(&context).unwrap();
    fs::write(context.join("Dockerfile"), "FROM busybox\nRUN sleep 1000").unwrap();
    let command = ["drover", "build", "--network", "none", &context.display().to_string()];
    let building = BackgroundProcess::start(client.lab.command_on(client.host, &command));
    client.wait_for_output("ps --no-trunc --format {{.Command}}", "sleep 1000");

    client.lab.run_lab("kill", &["--daemon", client.host]).success();
    client.lab.run_lab("start", &[client.host]).success();
    building.wait();

    eventually("the container of the build is removed", || match client.run("ps -aq").into_result()? {
        containers if containers.is_empty() => Ok(()),
        containers => Err(containers),
    });
}

fn containers_are_committed(client: Client<'_>) {
    client.run("run --name changed busybox sh -c 'echo new > /file; rm /etc/passwd'").success();
    client.run("commit -c 'CMD cat /file' -m note changed changed:1").success();
    assert_eq!(client.run("run --rm changed:1").success(), "new");
    client.run("run --rm changed:1 cat /etc/passwd").fails_with(&["No such file"]);
    client.run("rm changed").success();
    client.run("rmi changed:1").success();
}
