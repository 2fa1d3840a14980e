//! The options of `drover build` that use its session.

use std::fs;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::Path;

use crate::support::{BackgroundProcess, Client, CommandOutput, Lab, eventually};

#[test]
fn builds_use_the_files_secrets_and_agents_of_the_client() {
    let lab = Lab::start("build-options", 1, 0);
    let [drover, _] = Client::both(&lab, "m1");
    drover.load("busybox");
    for check in [
        only_changes_are_transferred,
        secrets_leave_no_trace,
        agents_sign_and_stay_unchanged,
        contexts_replace_names,
        repositories_are_contexts,
        results_are_exported,
        options_reach_the_steps,
        daemon_without_sessions_gets_an_archive,
    ] {
        check(&Project { lab: &lab, dir: tempfile::tempdir().unwrap().path() });
    }
    lab.wait_until_clean();
}

struct Project<'a> {
    lab: &'a Lab,
    dir: &'a Path,
}

impl Project<'_> {
    fn write(&self, name: &str, text: &str) {
        fs::create_dir_all(self.dir.join(name).parent().unwrap()).unwrap();
        fs::write(self.dir.join(name), text).unwrap();
    }

    /// Runs commands in the project. `$HOST_DIR` has the data root and the log of the daemon.
    fn sh(&self, line: &str) -> CommandOutput {
        let host_dir = self.lab.host_dir("m1");
        self.lab
            .sh("m1", &format!("set -e; HOST_DIR={}; cd {}; {line}", host_dir.display(), self.dir.display()))
    }
}

fn only_changes_are_transferred(project: &Project<'_>) {
    project.write("Dockerfile", "FROM busybox\nCOPY . /src\nCMD ls /src; cat /src/edited");
    project.write(".dockerignore", "Dockerfile\nprivaté");
    project.sh("echo 1 | tee constant edited removed privaté; touch -d @1000.5 edited").success();
    let build = || project.sh("drover run --rm $(drover build -q .)").success();
    let copies = || {
        let output = project.sh(
            "LC_ALL=C find $HOST_DIR/ -path '*/files/constant' -printf '%i %C@\\n' -o -name privaté -print",
        );
        // The daemon deletes the directories of builds and containers in the background.
        assert!(output.stderr.lines().all(|line| line.ends_with("No such file or directory")), "{output:?}");
        output.stdout
    };
    assert_eq!(build(), "constant\nedited\nremoved\n1");
    let first = copies();

    project.sh("rm removed; echo 2 > edited; touch -d @1000.5 edited").success();

    assert_eq!(build(), "constant\nedited\n2");
    assert_eq!((first.lines().count(), &first), (1, &copies()));
}

fn secrets_leave_no_trace(project: &Project<'_>) {
    project.write("token", "classified-file");
    project.write(
        "app/Dockerfile",
        "FROM busybox\nRUN --mount=type=secret,id=a,required --mount=type=secret,id=B,env=B \
         echo $(cat /run/secrets/a) $B | tr a-z A-Z > /proof",
    );
    project.sh("drover build app").fails_with(&["--secret"]);
    project.sh("drover build --secret id=a,src=/dev/zero app").fails_with(&["larger than 500 KiB"]);

    project
        .sh("B=classified-variable drover build --secret id=a,src=token --secret id=B -t secret app")
        .success();

    let proof = project.sh("drover run --rm secret sh -c 'test ! -e /run/secrets && cat /proof'").success();
    assert_eq!(proof, "CLASSIFIED-FILE CLASSIFIED-VARIABLE");
    project.sh("drover save -o saved secret; drover image history --no-trunc secret > history").success();
    project.sh("grep -rls CLASSIFIED-FILE $HOST_DIR/ || true").prints(&["/proof"]);
    assert_eq!(
        project.sh("grep -rlsE 'classified-(file|variable)' saved history $HOST_DIR/ || true").success(),
        ""
    );
}

fn agents_sign_and_stay_unchanged(project: &Project<'_>) {
    project.write(
        "app/Dockerfile",
        "FROM busybox\nCOPY . /\nRUN --mount=type=ssh,required ! ssh-add -D && ssh-add -L > key && ssh-add -T key && cat key",
    );
    project.sh("cp --parents /usr/bin/ssh-add $(ldd /usr/bin/ssh-add | grep -o '/[^ ]*') app").success();
    project.sh("mkdir agents; ssh-keygen -q -t ed25519 -N '' -C deploy-key -f key").success();

    project.sh("drover build app").fails_with(&["--ssh"]);
    project.sh("SSH_AUTH_SOCK= drover build --ssh default app").fails_with(&["start ssh-agent"]);
    project.sh("drover build --ssh default=missing app").fails_with(&["cannot load the keys"]);
    project
        .sh("ssh-agent sh -c 'ssh-add key && drover build --ssh default app; ssh-agent -k'")
        .prints(&["deploy-key", "Successfully built"]);
    project.sh("TMPDIR=$PWD/agents drover build --no-cache --ssh default=key app").prints(&["deploy-key"]);

    eventually("the agent for the key ends", || project.sh("rmdir agents").into_result());
}

fn contexts_replace_names(project: &Project<'_>) {
    project.write("app/Dockerfile", "FROM localhost:1/base\nCOPY --from=context . /docs\nCMD ls /docs");
    project.sh("mkdir docs; touch docs/page docs/draft; echo draft > docs/.dockerignore").success();
    let build = "drover build -q app --build-context localhost:1/base=docker-image://busybox --build-context";

    assert_eq!(project.sh(&format!("drover run --rm $({build} context=docs)")).success(), "page");
    project.sh(&format!("{build} context=missing")).fails_with(&["missing: no such file"]);
}

fn repositories_are_contexts(project: &Project<'_>) {
    project.write("a.git/sub/Dockerfile", "FROM scratch\nCOPY Dockerfile /own");
    project
        .sh("cd a.git; git init -qb main; git add .; git -c user.name=a -c user.email=a@a.test commit -qm a")
        .success();
    let base = format!("--base-path={}", project.dir.display());
    let _server = BackgroundProcess::start(
        project.lab.command_on("m1", &["git", "daemon", "--listen=127.0.0.1", "--export-all", &base]),
    );
    eventually("git listens", || project.sh("git ls-remote git://127.0.0.1/a.git").into_result());
    let build = "drover build -o out git://127.0.0.1/a.git#main:sub";

    project.sh(&format!("{build}; printf 'FROM scratch\\nCOPY Dockerfile /other' | {build} -f -")).success();

    assert_eq!(project.sh("ls out").success(), "other\nown");
}

fn results_are_exported(project: &Project<'_>) {
    project.write("app/Dockerfile", "FROM scratch\nCOPY tree /");
    for name in ["app/tree/a/x", "app/tree/a.b", "out/own"] {
        project.write(name, name);
    }
    project.sh("ln -s a/x app/tree/link; mkdir file piped").success();
    let images = project.sh("drover images -aq").success();

    assert_eq!(project.sh("drover build -q -o out -o type=tar,dest=new/out.tar app").success(), "");
    project.sh("tar xf new/out.tar -C file; drover build -o - app | tar x -C piped; rm out/own").success();

    project.sh("for copy in out file piped; do diff -r --no-dereference app/tree $copy; done").success();
    assert_eq!(project.sh("drover images -aq").success(), images);
    project.sh("drover build -o new/out.tar/x app").fails_with(&["Not a directory"]);
    project.sh("drover build -o type=tar,dest=/dev/full app").fails_with(&["No space left"]);

    let id = project
        .sh("drover build -q --push --load -o out -t localhost:5000/a:1 --metadata-file m app")
        .success();
    let metadata: serde_json::Value = serde_json::from_str(&project.sh("cat m").success()).unwrap();
    assert_eq!(metadata["containerimage.config.digest"], id);
    let digest = metadata["containerimage.digest"].as_str().unwrap();
    project.sh("drover rmi localhost:5000/a:1 > /dev/null; drover pull localhost:5000/a:1").prints(&[digest]);
}

fn options_reach_the_steps(project: &Project<'_>) {
    project.write(
        "Dockerfile",
        "FROM busybox AS one\nRUN echo one-$(ulimit -n)\nFROM one AS two\nRUN --network=host echo two-$(ulimit -n)",
    );
    let build = "drover build --ulimit nofile=77 --allow network.host .";

    project.sh("drover build .").fails_with(&["network.host"]);
    project.sh(&format!("{build} --no-cache")).prints(&["one-77", "two-77"]);
    assert!(!project.sh(&format!("{build} --no-cache-filter two")).prints(&["two-77"]).contains("one-77"));
    project.sh(&format!("{build} --no-cache-filter twoo 2>&1")).prints(&[r#"no stage "twoo""#]);
    assert_eq!(project.sh(&format!("{build} --progress none 2>&1")).success(), "");
    project.sh(&format!("{build} --progress rawjson 2>&1")).prints(&[r#"{"stream":"Step 1/"#]);
    project
        .sh("printf 'FROM busybox\\nRUN expr 40 + 2 >&2; exit 7' | drover build -q -f - . || echo status $?")
        .prints(&["\n42\n", "status 7"]);
}

fn daemon_without_sessions_gets_an_archive(project: &Project<'_>) {
    project.write("Dockerfile", "FROM scratch\nCOPY Dockerfile /");
    let (listener, daemon) = (UnixListener::bind(project.dir.join("old")).unwrap(), project.lab.socket("m1"));
    // A proxy that hides the newer routes, until it reads the line `stop`.
    let proxy = std::thread::spawn(move || {
        for client in listener.incoming().map(Result::unwrap) {
            let (mut request, mut line) = (BufReader::new(&client), String::new());
            request.read_line(&mut line).unwrap();
            if line == "stop" {
                break;
            }
            let line = line.replace("/session", "/unknown").replace("/drover/builder", "/unknown");
            let daemon = UnixStream::connect(&daemon).unwrap();
            (&daemon).write_all(line.as_bytes()).unwrap();
            std::thread::scope(|scope| {
                scope.spawn(|| std::io::copy(&mut &daemon, &mut &client));
                std::io::copy(request.by_ref(), &mut &daemon).ok();
                daemon.shutdown(std::net::Shutdown::Both).ok();
            });
        }
    });

    project.sh("DROVER_HOST=unix://$PWD/old drover build .").prints(&["Successfully built"]);
    project
        .sh("DROVER_HOST=unix://$PWD/old drover build -o out .")
        .fails_with(&["does not support --output"]);
    UnixStream::connect(project.dir.join("old")).unwrap().write_all(b"stop").unwrap();
    proxy.join().unwrap();
}
