//! `docker buildx bake`.

use super::project::Project;

const DOCKERFILE: &str = "\
FROM busybox AS first
ENV INHERITED=yes
COPY word /first
FROM base AS second
ARG STATUS=0
COPY word /second
RUN echo $(cat first second) $INHERITED > /all; exit $STATUS
";

const TARGETS: &str = r#"
group "default" { targets = ["first", "second"] }
target "first" {
  target = "first"
  tags = ["app:first"]
}
target "second" {
  name = "second-${n}"
  matrix = { n = ["1", "2", "3"] }
  contexts = { base = "target:first" }
  tags = ["app:${n}"]
}
"#;

#[test]
fn targets_share_a_directory_and_build_on_each_other() {
    let project = Project::start("bake");
    project.write("Dockerfile", DOCKERFILE);
    project.write("docker-bake.hcl", TARGETS);

    for (word, targets) in [("old", ""), ("new", "second")] {
        project.write("word", word);

        let progress = project.sh(&format!("docker buildx bake {targets} 2>&1")).success();

        assert!(!progress.contains("WARN"), "{progress}");
        let contents = project.sh("for n in 1 2 3; do docker run --rm app:$n cat all; done").success();
        assert_eq!(contents, format!("{word}{word} yes\n").repeat(3).trim());
    }
    assert_eq!(project.sh("docker run --rm app:first cat first").success(), "old");
    project.sh("docker buildx bake --set second-2.args.STATUS=3").fails_with(&["second-2", "code: 3"]);
    project.sh("rm word; docker buildx bake").fails_with(&["word"]);
}
