//! `docker build`: options, outputs, failures and the cache.

use super::project::Project;

#[test]
fn default_build_stores_an_image_and_its_cache_can_be_pruned() {
    let project = Project::start("default-build");
    project.write("word", "first");
    project.write(
        "Dockerfile",
        "FROM busybox\nCOPY word /\nRUN --mount=type=cache,target=/c cp word c; echo answer $((6 * 7))\n",
    );
    project.sh("docker buildx inspect | tr -s ' '").prints(&["Driver: docker\n", "Status: running"]);

    let (first, second) = (project.build("-t a:1 ."), project.build("-t a:1 ."));

    assert!(
        first.contains("answer 42")
            && first.contains("naming to docker.io/library/a:1")
            && !first.contains("WARN"),
        "{first}"
    );
    assert!(second.contains("CACHED") && !second.contains("answer 42"), "{second}");
    assert_eq!(project.sh("docker run --rm a:1 cat word").success(), "first");
    let id = project.sh("docker inspect -f '{{.Id}}' a:1").success();
    assert_eq!(project.build("-q -t a:1 --iidfile ../id --metadata-file ../metadata ."), id);
    assert_eq!(project.sh("cat ../id").success(), id);
    project.sh("cat ../metadata").prints(&[&id, "docker.io/library/a:1"]);
    assert!(project.build("--no-cache -t a:1 .").contains("answer 42"));

    let kinds = || project.sh("docker buildx du --format '{{.Type}}' | sort -u | xargs").success();
    project
        .sh("docker builder prune -f --filter until=1h && docker builder prune -f --max-used-space 1g")
        .success();
    assert_eq!(kinds(), "exec.cachemount regular source.local");
    project.sh("docker system df -v").prints(&["source.local"]);
    project.sh("docker builder prune -f --filter type=exec.cachemount").success();
    assert_eq!(kinds(), "regular source.local");
    project.sh("docker builder prune -f").prints(&["Total:"]);
    assert_eq!(kinds(), "");
}

#[test]
fn options_take_effect_or_are_reported() {
    let project = Project::start("build-options");
    project.write(
        "Dockerfile",
        "FROM busybox AS host\nRUN --network=host true\n\
         FROM busybox AS probe\nARG WORD\n\
         RUN echo \"$WORD $(ulimit -n)\"; df /dev/shm; grep \"^$(ip route | awk '/default/ {print $3}').up\" /etc/hosts\n",
    );

    let output = project.build(
        "-t a --build-arg WORD=ü=1 --label k=v --ulimit nofile=99 --shm-size 7m --add-host up:host-gateway .",
    );

    assert!(output.contains("ü=1 99") && output.contains("7168"), "{output}");
    assert_eq!(project.sh("docker image inspect -f '{{.Config.Labels.k}}' a").success(), "v");
    project.sh("docker build --target host .").fails_with(&["network.host"]);
    project.build("--target host --network host --provenance=false --cache-to type=inline --load .");
    project
        .sh("docker build --target host --allow network.host -o type=image,compression=zstd . 2>&1")
        .prints(&["WARN", "\"compression\""]);
    project.sh("docker build --check .").fails_with(&["--check or --call is not supported"]);
    project.sh("docker build --allow security.insecure .").fails_with(&["is not supported"]);
    project.sh("docker build -f Missing .").fails_with(&["Missing"]);
    project.sh("docker buildx history ls").fails_with(&["is not supported"]);
    project.write("Dockerfile.rego", "package docker\ndecision := {\"allow\": false}\n");
    project.sh("docker build .").fails_with(&["source policy is not supported"]);
    project.sh("tar c . | docker build --target host --network host - 2>&1").prints(&["is not enforced"]);
}

#[test]
fn result_is_exported_as_files_or_pushed() {
    let project = Project::start("build-outputs");
    project.write(
        "Dockerfile",
        "FROM busybox AS make\nWORKDIR /out\nRUN mkdir a && seq 1000000 > a/x && echo b > a.b && ln -s a.b link\n\
         FROM scratch\nCOPY --from=make /out /\n",
    );

    project.build("-o ../out -o type=tar,dest=../out.tar --build-arg SOURCE_DATE_EPOCH=1000 .");

    project.sh("mkdir ../unpacked && tar xf ../out.tar -C ../unpacked").success();
    for directory in ["out", "unpacked"] {
        let describe = format!(
            "cd ../{directory} && seq 1000000 | cmp - a/x && echo $(ls -A; readlink link; stat -c %Y a.b)"
        );
        assert_eq!(project.sh(&describe).success(), "a a.b link a.b 1000");
    }
    project.build("-t unstored -o type=cacheonly .");
    assert_eq!(project.sh("docker images -q unstored").success(), "");
    project.build("-t localhost:5000/a:1 --push .");
    project.sh("curl -sS --noproxy '*' localhost:5000/v2/a/tags/list").prints(&["\"1\""]);
}

#[test]
fn failed_or_interrupted_build_leaves_no_container_and_no_image() {
    let project = Project::start("build-failures");
    project.write("Dockerfile", "FROM busybox\nRUN echo answer $((6 * 7)); exit 3\n");
    let errors = project.sh("docker build -t a .").fails_with(&["answer 42", "code: 3"]);
    assert!(!errors.contains("rpc error"), "{errors}");
    project.write("Dockerfile", "FROM busybox\nRUN echo answer $((6 * 7)); sleep 1000\n");

    for signal in ["INT", "KILL"] {
        let build = project.spawn("docker-buildx build -t a .");
        project.wait_until("grep 'answer 42' ../log");
        assert_ne!(project.sh("docker ps -aq").success(), "");

        project.sh(&format!("kill -{signal} $(cat ../pid)")).success();

        project.wait_until("test -z \"$(docker ps -aq)\"");
        build.wait();
    }
    assert_eq!(project.sh("docker images -q a").success(), "");
    project.wait_until("test $(drover audit | grep -c canceled) = 2");
}
