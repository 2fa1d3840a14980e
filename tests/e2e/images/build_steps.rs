//! What the steps of a build see: the results of earlier steps, file times, mounts and networks.

use std::fs;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use tempfile::TempDir;

use crate::support::{Client, CommandOutput, Lab};

/// A host, and a build context with a file `source`.
struct Project {
    lab: Lab,
    dir: TempDir,
}

impl Project {
    fn new(name: &str) -> Self {
        let project = Self { lab: Lab::start(name, 1, 0), dir: tempfile::tempdir().unwrap() };
        Client::both(&project.lab, "m1")[0].load("busybox");
        project.write("source", "1");
        project
    }

    fn write(&self, name: &str, text: &str) {
        fs::write(self.dir.path().join(name), text).unwrap();
    }

    fn drover(&self, args: &str) -> String {
        self.lab.drover("m1", args).success()
    }

    /// Builds the image `app` from the instructions after `FROM busybox`.
    fn build(&self, flags: &str, instructions: &str) -> CommandOutput {
        self.write("Dockerfile", &format!("FROM busybox AS base\n{instructions}"));
        self.lab.drover("m1", &format!("build -t app {flags} {}", self.dir.path().display()))
    }

    /// Builds, and returns the file `/result` of the image.
    fn result(&self, flags: &str, instructions: &str) -> String {
        self.build(flags, instructions).success();
        self.drover("run --rm --network none app cat /result")
    }
}

#[test]
fn steps_never_see_outdated_results() {
    let project = Project::new("build-cache");

    results_in_cache_mounts_are_current(&project);
    reverted_source_is_newer_than_cache_mounts(&project);
    no_cache_empties_cache_mounts_once(&project);
    steps_see_real_times(&project);
    imported_cache_has_all_steps(&project);
    times_are_fixed_only_in_the_export(&project);
}

fn results_in_cache_mounts_are_current(project: &Project) {
    let steps = "RUN --mount=type=cache,target=/out --mount=src=source,target=/source cp /source /out/app\n\
                 ARG LATER\nRUN --mount=type=cache,target=/out cp /out/app /result";
    // In the third build the first step is cached, while the mount has the result of the second build.
    for (source, later) in [("1", "a"), ("2", "a"), ("1", "b"), ("2", "a")] {
        project.write("source", source);

        assert_eq!(project.result(&format!("--build-arg LATER={later}"), steps), source);
    }
    let output = project.build("--build-arg LATER=c", steps).success();
    assert!(output.contains("Repeating earlier"), "{output}");
    let output = project.build("--build-arg LATER=d", steps).success();
    assert!(!output.contains("Repeating earlier"), "{output}");
    project.drover("builder prune -f --filter type=exec.cachemount");
    project.build("--build-arg LATER=e", steps).prints(&["Repeating earlier"]);
}

fn reverted_source_is_newer_than_cache_mounts(project: &Project) {
    // As make does, with the time of the source on its result.
    let steps = "COPY source /\nRUN cp /proc/sys/kernel/random/uuid /\nFROM base\nARG COMMIT\n\
                 RUN --mount=type=cache,target=/o [ /o/app -nt source ] || cp -p source /o/app; cp /o/app /result\n\
                 RUN --mount=from=base,target=/base cmp /uuid /base/uuid";
    for (commit, source) in [(1, "5"), (2, "6"), (3, "5")] {
        project.write("source", source);
        let file = fs::File::open(project.dir.path().join("source")).unwrap();
        file.set_modified(UNIX_EPOCH + Duration::from_secs(commit)).unwrap();

        let steps = format!("RUN echo {source}\n{steps}");
        assert_eq!(project.result(&format!("--build-arg COMMIT={commit}"), &steps), source);
    }
}

fn no_cache_empties_cache_mounts_once(project: &Project) {
    let steps = "RUN --mount=type=cache,target=/c echo x >>/c/lines; wc -l </c/lines >/result\n".repeat(2);

    let counts = ["", "--no-cache"].map(|flags| project.result(flags, &steps));

    assert_eq!(counts, ["2", "2"]);
    assert_eq!(project.result("", &format!("ENV A=1\n{steps}")), "4");
}

fn steps_see_real_times(project: &Project) {
    // The clock of files may be a tick behind.
    let before = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs() - 1;
    let steps = "RUN touch /generated\nRUN [ -z \"$SOURCE_DATE_EPOCH\" ] && stat -c %Y /generated >/result";
    for flags in ["--no-cache", "--no-cache --build-arg SOURCE_DATE_EPOCH=1000"] {
        assert!(project.result(flags, steps).parse::<u64>().unwrap() >= before, "{flags}");
    }
    for steps in ["LABEL fresh=1", "LABEL fresh=1\nCOPY source /"] {
        project.build("", steps).success();

        project.drover(&format!("image prune -af --filter until={before} --filter label=fresh"));

        assert_ne!(project.drover("images -q app"), "", "the image has the time of its build");
    }
}

fn imported_cache_has_all_steps(project: &Project) {
    let steps = "ENV A=b\nRUN touch a\nRUN touch b";
    let id = project.build("-q -t earlier", steps).success();
    project.drover("builder prune -f");
    project.build("", "ENV A=b\nRUN touch a").success();

    let output = project.build("--cache-from earlier", steps).success();

    assert_eq!(output.matches("Using cache").count(), 3, "{output}");
    assert_eq!(project.drover("inspect -f {{.Id}} app"), id);
}

fn times_are_fixed_only_in_the_export(project: &Project) {
    let steps = "WORKDIR /srv\nCOPY source .\nRUN cp source copy && rm /etc/passwd\nCMD stat -c %Y copy; ls /etc/pass*; true";
    let flags = "-q --no-cache --build-arg SOURCE_DATE_EPOCH=1000 -o type=image,rewrite-timestamp=true";

    let ids = [(); 2].map(|()| project.build(flags, steps).success());

    assert_eq!(ids[0], ids[1]);
    assert_eq!(project.drover("run --rm app"), "1000");
    assert_eq!(project.drover("inspect -f {{.Created}} app"), "1970-01-01T00:16:40Z");
    assert_ne!(project.result("", &format!("{steps}\nRUN stat -c %Y copy >/result")), "1000");
}

#[test]
fn options_of_run_take_effect() {
    let project = Project::new("build-run");

    mounts(&project);
    network_of_the_host_needs_permission(&project);
    stages_run_concurrently_and_fail_together(&project);
    project.lab.wait_until_clean();
}

fn mounts(project: &Project) {
    let with_files = "RUN mkdir /d && echo stage >/d/file && ln -s /d /link\nFROM busybox";
    for (steps, expected) in [
        (
            "WORKDIR /w\nRUN --mount=rw echo 2 >source\nRUN --mount=type=bind ! touch x && cp source /result",
            "1",
        ),
        ("RUN --mount=src=source,dst=/f,rw echo 2 >>/f; cp /f /result\nRUN [ ! -e /f ]", "12"),
        (&format!("{with_files}\nRUN --mount=from=base,src=link,dst=/m cp /m/file /result"), "stage"),
        (&format!("{with_files}\nRUN --mount=from=base,src=d,dst=/m,rw mv /m/file /result"), "stage"),
        (&format!("{with_files}\nRUN --mount=type=cache,from=base,src=d,dst=/m cp /m/file /result"), "stage"),
        ("RUN --mount=type=cache,dst=/c,ro touch /c/x || echo refused >/result", "refused"),
        ("RUN --mount=type=cache,dst=/c,uid=7,gid=8,mode=700 stat -c %u:%g:%a /c >/result", "7:8:700"),
        (
            "RUN --mount=type=tmpfs,dst=/t,size=8m cp /bin/busybox /t/stat && echo $(($(/t/stat -fc %b*%S /t))) >/result",
            "8388608",
        ),
        ("RUN --mount=type=secret,id=a --mount=type=ssh ls /run/secrets/a || echo none >/result", "none"),
        ("FROM scratch AS a\nCOPY source /\nFROM base\nCOPY --from=a / /a\nRUN ls -A /a >/result", "source"),
    ] {
        assert_eq!(project.result("", steps), expected, "{steps}");
    }
    project.build("", "RUN --mount=type=secret,id=a,required true").fails_with(&["line 2", "--secret id=a"]);
    let optional = "RUN --mount=type=secret,id=a,env=A echo ${#A} >/result";
    let secret = format!("--secret id=a,src={}/source", project.dir.path().display());
    assert_eq!(["", &secret].map(|flags| project.result(flags, optional)), ["0", "1"]);
}

fn network_of_the_host_needs_permission(project: &Project) {
    let step = "RUN --network=host readlink /proc/self/ns/net >/result";
    let host = project.lab.sh("m1", "readlink /proc/self/ns/net").success();

    for flags in ["--network host", "--allow network.host"] {
        assert_eq!(project.result(flags, step), host);
    }

    project.build("", step).fails_with(&["line 2", "--allow network.host"]);
}

fn stages_run_concurrently_and_fail_together(project: &Project) {
    let wait = |own: &str, other: &str| {
        format!(
            "RUN --mount=type=cache,dst=/m touch /m/{own}; timeout 60 sh -c 'until [ -e /m/{other} ]; do usleep 10000; done' && echo met >/result"
        )
    };
    let stages =
        |first: &str, second: &str| format!("{first}\nFROM busybox\n{second}\nCOPY --from=base /result /");

    assert_eq!(project.result("", &stages(&wait("a", "b"), &wait("b", "a"))), "met");

    project.build("", &stages("RUN sleep 1000", "RUN echo $((6*7)); exit 3")).fails_with(&["code: 3", "42"]);
    assert_eq!(project.drover("ps -aq"), "");
}
