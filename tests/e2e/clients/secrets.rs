//! Secrets, SSH agents and registry credentials of the client.

use super::project::Project;

#[test]
fn secrets_are_in_no_layer_history_or_file_of_the_daemon() {
    let project = Project::start("client-secrets");
    project.write("../secret", "confidential-file");
    project.write(
        "Dockerfile",
        "FROM busybox\n\
         RUN --mount=type=secret,id=s,required --mount=type=secret,id=e,env=E --mount=type=secret,id=absent \
         echo $(cat /run/secrets/s) $E | tr a-z A-Z > /derived\n",
    );
    project.sh("docker build .").fails_with(&["secret"]);
    let build = |value: &str| {
        project
            .sh(&format!("E={value} docker build -q -t a --secret id=s,src=../secret --secret id=e,env=E ."))
            .success()
    };

    let id = build("confidential-variable");

    assert_eq!(build("confidential-other"), id, "the value is no part of the cache key");
    let derived = project.sh("docker run --rm a sh -c 'test ! -e /run/secrets && cat derived'").success();
    assert_eq!(derived, "CONFIDENTIAL-FILE CONFIDENTIAL-VARIABLE");
    project.sh("mkdir ../saved && docker save a | tar x -C ../saved && docker history --no-trunc a > ../saved/history").success();
    let host = project.lab.host_dir("m1");
    for search in [
        "find ../saved -type f | xargs zcat -f | grep -a TEXT".to_owned(),
        format!("grep -rls TEXT {}", host.display()),
    ] {
        assert_ne!(
            project.sh(&search.replace("TEXT", "CONFIDENTIAL-")).stdout,
            "",
            "{search} reads the layers"
        );
        assert_eq!(project.sh(&search.replace("TEXT", "confidential-")).stdout, "");
    }
}

#[test]
fn step_uses_the_ssh_agent_of_the_client() {
    let project = Project::start("client-ssh");
    project
        .sh("mkdir root && cp -L --parents /usr/bin/ssh-add $(ldd /usr/bin/ssh-add | grep -o '/[^ ]*') root")
        .success();
    project
        .sh("ssh-keygen -q -t ed25519 -N '' -C key-of-the-client -f ../key && cp ../key.pub root")
        .success();
    project.write(
        "Dockerfile",
        "FROM scratch\nCOPY root /\n\
         RUN --mount=type=ssh,required [\"/usr/bin/ssh-add\", \"-l\"]\n\
         RUN --mount=type=ssh [\"/usr/bin/ssh-add\", \"-T\", \"/key.pub\"]\n",
    );
    project.sh("docker build .").fails_with(&["--ssh"]);
    project.sh("docker build --ssh other=../key .").fails_with(&["--ssh"]);

    let build = project.sh("ssh-agent sh -c 'ssh-add -q ../key && docker build --ssh default . 2>&1'");

    build.prints(&["key-of-the-client (ED25519)"]);
}

#[test]
fn base_image_is_pulled_with_the_credentials_of_the_client() {
    let project = Project::start("client-login");
    project.write(
        "../registry.yml",
        "version: 0.1\nstorage: {inmemory: {}}\nhttp: {addr: '127.0.0.1:5001'}\nauth: {htpasswd: {realm: test, path: ../users}}\n",
    );
    project.write("Dockerfile", "FROM 127.0.0.1:5001/base\nRUN test -e /private\n");
    project.sh("htpasswd -Bbc ../users me password").success();
    let _registry = project.spawn("docker-registry serve ../registry.yml");
    let login = "echo password | docker login -u me --password-stdin 127.0.0.1:5001";
    project.wait_until(login);
    project
        .sh("printf 'FROM busybox\\nRUN touch /private' | docker build -t 127.0.0.1:5001/base --push -")
        .success();
    project.sh("docker rmi 127.0.0.1:5001/base && docker logout 127.0.0.1:5001").success();

    project.sh("docker build .").fails_with(&["127.0.0.1:5001"]);
    project.sh(&format!("{login} && docker build .")).success();
}
