//! The sources of a build's files, and their incremental transfer.

use super::project::Project;

#[test]
fn contexts_come_from_directories_images_and_standard_input() {
    let project = Project::start("contexts");
    let files = |line: &str| {
        project
            .sh(&format!("{line} -o - > ../out.tar && tar tf ../out.tar | LC_ALL=C sort | xargs"))
            .success()
    };
    for name in ["Dockerfile", "../Other"] {
        project.write(name, "FROM scratch\nCOPY . /\n");
    }
    project.sh("mkdir ../other && touch a ü ../other/b ../other/c").success();
    project.write(".dockerignore", ".*\nü\n");
    project.write("../Other.dockerignore", ".*\nü\nDockerfile\n");
    project.write("../other/.dockerignore", ".*\nc\n");
    project.write("../Named", "FROM scratch\nCOPY --from=other . /\nCOPY --from=base /bin/busybox /\n");

    assert_eq!(files("docker build ."), "Dockerfile a");
    assert_eq!(files("mkdir dockerfile && docker build ."), "Dockerfile a dockerfile/");
    assert_eq!(files("rmdir dockerfile && docker build -f ../Other ."), "a");
    assert_eq!(files("docker build -f - . < ../Other"), "Dockerfile a");
    assert_eq!(files("tar cz Dockerfile a | docker build -"), "Dockerfile a");
    project.sh("git init -q -b main && git add Dockerfile ü && git -c user.name=a -c user.email=a@example.com commit -qm a").success();
    let _server = project.spawn("git daemon --listen=127.0.0.1 --export-all --base-path=$HOME");
    project.wait_until("git ls-remote git://127.0.0.1/app");
    assert!(files("docker build git://127.0.0.1/app#main").starts_with("Dockerfile "));
    let _web = project.spawn("busybox httpd -f -p 127.0.0.1:8080 -h ..");
    project.wait_until(
        "tar cf ../context.tar Dockerfile a && curl -fI --noproxy '*' 127.0.0.1:8080/context.tar",
    );
    assert_eq!(files("docker build http://127.0.0.1:8080/context.tar"), "Dockerfile a");
    project.sh("docker build -f http://127.0.0.1:8080/Other .").fails_with(&["is not supported"]);
    assert_eq!(files("docker build -f - http://127.0.0.1:8080/context.tar < ../Other"), "Dockerfile a");
    assert_eq!(
        files(
            "docker build --build-context other=../other --build-context base=docker-image://busybox - < ../Named"
        ),
        "b busybox"
    );
}

#[test]
fn copy_of_a_context_follows_every_change() {
    let project = Project::start("context-changes");
    project.write("Dockerfile", "FROM scratch\nCOPY . /\n");
    let listing = |directory: &str| {
        project
            .sh(&format!(
                "cd {directory} && find . -mindepth 1 -printf '%p %M %l\\n' | sort && grep -r . | sort"
            ))
            .success()
    };

    for change in [
        "mkdir d && echo 1 > d/x && echo 1 > f && ln f hard && ln -s f link",
        "echo 2 > f && chmod 700 d/x && ln -sfn d link",
        "rm -r d f && mkdir f && echo 3 > d && touch -d @1 d",
        // Reproducible archives and package managers give all versions of a file the same time.
        "echo 4 > d && touch -d @1 d",
    ] {
        project.sh(&format!("{change} && rm -rf ../out")).success();

        project.build("-o ../out .");

        assert_eq!(listing("../out"), listing("."), "{change}");
    }
}

#[test]
fn projects_with_equal_names_sizes_and_times_get_their_own_files() {
    let project = Project::start("equal-contexts");
    for name in ["a", "b"] {
        project.write(&format!("{name}/app/Dockerfile"), "FROM busybox\nCOPY word /\n");
        project.write(&format!("{name}/app/word"), name);
    }
    project.sh("touch -d @1700000000.123456789 */app/*").success();

    project.sh("docker build -t i:a a/app && docker build -t i:b b/app").success();

    assert_eq!(project.sh("docker run --rm i:a cat word && docker run --rm i:b cat word").success(), "ab");
    project.build("--no-cache -t i:a b/app");
    assert_eq!(project.sh("docker run --rm i:a cat word").success(), "b");
}

#[test]
fn all_sources_behind_a_symbolic_link_arrive() {
    let project = Project::start("linked-sources");
    project.sh("mkdir real && touch real/a.conf real/b.txt && ln -s real link").success();
    project.write("Dockerfile", "FROM scratch\nCOPY link/*.conf /\nCOPY link/*.txt /\n");

    project.build("-o ../out .");

    assert_eq!(project.sh("ls ../out").success(), "a.conf\nb.txt");
}

#[test]
fn rebuild_of_50000_unchanged_files_transfers_none() {
    let project = Project::start("large-context");
    for number in 0..50_000 {
        project.write(&format!("files/{}/{number}", number / 500), "0123456789");
    }
    project.write(
        "Dockerfile",
        "FROM busybox\nRUN --mount=source=files,target=/f test $(find /f -type f | wc -l) = 50000\n",
    );
    let transferred_bytes = || {
        let progress = project.build("--progress rawjson .");
        let messages = progress.lines().map(|line| serde_json::from_str::<serde_json::Value>(line).unwrap());
        let statuses =
            messages.flat_map(|message| message["statuses"].as_array().cloned().unwrap_or_default());
        let transfers = statuses.filter(|status| status["id"] == "transferring context:");
        transfers.map(|status| status["current"].as_u64().unwrap()).max().unwrap()
    };

    assert_eq!(transferred_bytes(), 500_000);
    assert_eq!(transferred_bytes(), 0);
}
