//! Edits of a project whose directories the services mount writable.

use std::fs;
use std::path::Path;

use crate::support::{Client, CommandOutput, Lab, eventually};

/// Each service runs a script of the project, and the database has a path in the volume of the others.
const SHOP: &str = "
x-common: &common
  image: busybox
  init: true
  deploy: {update_config: {monitor: 2s}, rollback_config: {monitor: 100ms}}
services:
  web: {<<: *common, command: sh /app/run.sh, volumes: ['.:/app']}
  db: {<<: *common, command: sh -c 'touch /db/PG_VERSION; exec sleep 999', volumes: ['./data:/db']}
";
const COMMIT: &str = "git add . && git -c user.name=Ann -c user.email=ann@shop.test commit -qm Edit";

struct Shop<'a> {
    lab: &'a Lab,
    project: &'a Path,
}

impl Shop<'_> {
    fn sh(&self, script: &str) -> CommandOutput {
        // In a hook of Git, these would lead to the repository of Drover.
        self.lab.workstation(
            "m1",
            self.project,
            &format!("unset GIT_DIR GIT_INDEX_FILE GIT_WORK_TREE; {script}"),
        )
    }

    fn deploy_after(&self, edit: &str) -> CommandOutput {
        self.sh(&format!("{edit} && drover stack deploy --detach=false --resolve-image never shop"))
    }

    fn wait_for_files(&self, expected: &str) {
        eventually("the volume has the files", || {
            let files =
                self.sh("drover exec shop_web sh -c 'cd /app; grep -rs . conf uploads | sort'").stdout;
            let files = Vec::from_iter(files.lines()).join(" ");
            if files == expected { Ok(()) } else { Err(files) }
        });
    }
}

#[test]
fn edits_arrive_and_written_files_stay() {
    let dir = tempfile::tempdir().unwrap();
    // The hosts have the hidden directory itself.
    let project = dir.path().join("shop");
    fs::create_dir(&project).unwrap();
    let files = [("compose.yaml", SHOP), ("run.sh", "exec sleep 999"), (".gitignore", "data\nuploads\n")];
    files.iter().for_each(|(name, text)| fs::write(project.join(name), text).unwrap());
    let lab = Lab::start_hiding("project-delivery", 1, 1, &[dir.path()]);
    let [drover, _] = Client::both(&lab, "m1");
    drover.load("busybox");
    let shop = Shop { lab: &lab, project: &project };

    shop.sh(&format!("git init -q && mkdir conf data uploads && echo 1 | tee conf/a conf/b && {COMMIT}"))
        .success();
    shop.deploy_after("echo 17 >data/PG_VERSION").fails_with(&["local-database", "./data", "to start empty"]);
    shop.deploy_after("rm data/PG_VERSION").success();
    shop.sh("drover exec shop_web sh -c 'echo real >/app/uploads/photo'").success();

    let edited =
        shop.deploy_after(&format!("echo 2 >conf/a && rm conf/b && echo test >uploads/sample && {COMMIT}"));
    assert!(edited.stderr.contains("Deployed shop as revision 2"), "{edited:?}");
    edited.prints(&[
        "changed ./conf/a",
        "removed ./conf/b",
        "Updating service shop_web",
        "Keeping service shop_db",
    ]);
    shop.wait_for_files("conf/a:2 uploads/photo:real");
    shop.deploy_after("echo 18 >data/PG_VERSION && echo >>compose.yaml").prints(&["Keeping services"]);

    // The earlier script runs again, although the paused update keeps its spec.
    let pausing = "drover stack deploy --detach=false --failure-action pause --resolve-image never shop";
    assert!(!shop.sh(&format!("echo exit 1 >run.sh && echo 3 >conf/a && {pausing}")).is_success());
    shop.wait_for_files("conf/a:2 uploads/photo:real");
    assert!(!shop.sh(pausing).is_success());
    shop.deploy_after("git checkout -q .").success();

    let older = shop.deploy_after("git checkout -q HEAD~");
    assert!(older.is_success() && older.stderr.contains("lacks the commit"), "{older:?}");
    shop.wait_for_files("conf/a:1 conf/b:1 uploads/photo:real");
    drover.run("stack rollback --detach=false shop").success();
    shop.wait_for_files("conf/a:2 uploads/photo:real");

    shop.sh("drover exec shop_web sh -c 'echo own >/app/conf/a'").success();
    let overwrite = "drover cp ./conf/a shop_web:/app/conf/a";
    shop.deploy_after("echo 4 >conf/a").fails_with(&["nothing was changed", "file-conflict", overwrite]);
    shop.wait_for_files("conf/a:own uploads/photo:real");
    shop.sh("echo 3 >conf/a && drover stack deploy --resolve-image never --accept-risk file-conflict shop")
        .success();
    shop.deploy_after("true").prints(&["Keeping services"]);
    shop.wait_for_files("conf/a:own conf/b:1 uploads/photo:real");
    shop.deploy_after(&format!("echo 4 >conf/a && {overwrite}")).success();
    shop.wait_for_files("conf/a:4 conf/b:1 uploads/photo:real");

    // Docker's client sends paths of its own computer, where the nodes have nothing.
    let file = "version: '3.8'\nservices: {web: {image: busybox, command: sleep 999, volumes: ['.:/app']}}";
    fs::write(project.join("docker.yaml"), file).unwrap();
    let docker = shop.sh("docker stack deploy --resolve-image never -c docker.yaml shop");
    assert!(docker.is_success() && docker.stderr.contains("stays in volume shop_"), "{docker:?}");
    drover.wait_for_output("service inspect -f {{.UpdateStatus.State}} shop_web", "completed");
    shop.wait_for_files("conf/a:4 conf/b:1 uploads/photo:real");
}

#[test]
fn fresh_clone_on_the_server_gets_its_missing_data_directory() {
    let dir = tempfile::tempdir().unwrap();
    let notes = tempfile::tempdir().unwrap();
    let lab = Lab::start_hiding("fresh-clone", 1, 1, &[dir.path(), notes.path()]);
    let [drover, _] = Client::both(&lab, "m1");
    drover.load("busybox");
    let project = dir.path().join("shop").display().to_string();
    let files = format!("cat >compose.yaml <<'END'{SHOP}END\necho exec sleep 999 >run.sh");
    lab.sh("m1", &format!("mkdir {project} && cd {project} && {files}")).success();
    let deploy =
        format!("cd {project} && timeout 60 drover stack deploy --detach=false --resolve-image never shop");

    let first = lab.sh("m1", &deploy);

    assert!(first.is_success() && !first.stderr.contains("is missing"), "{first:?}");
    drover.run("exec shop_web ls /app/data").prints(&["PG_VERSION"]);
    lab.sh("m1", &deploy).prints(&["Keeping services"]);

    // A volume that has started without files returns to that.
    let deploy = "drover stack deploy --resolve-image never notes";
    fs::write(notes.path().join("compose.yaml"), NOTES).unwrap();
    let shop = Shop { lab: &lab, project: notes.path() };
    shop.sh(&format!("{deploy} && mkdir pages && touch pages/added && {deploy}")).success();
    drover.run("exec notes_web test -e /pages/added").success();
    drover.run("stack rollback notes").success();
    drover.run("exec notes_web test ! -e /pages/added").success();
}

const NOTES: &str = "
services:
  web:
    image: busybox
    init: true
    command: sleep 999
    volumes: ['./pages:/pages']
    deploy: {update_config: {monitor: 100ms}, rollback_config: {monitor: 100ms}}
";

const BUILT: &str = "
services:
  web:
    build: .
    init: true
    command: sleep 999
    volumes: ['static:/app/conf']
    deploy: {update_config: {monitor: 1s}, rollback_config: {monitor: 100ms}}
volumes: {static: }
";

#[test]
fn files_of_a_built_image_follow_it_unless_the_application_has_rewritten_them() {
    let dir = tempfile::tempdir().unwrap();
    let project = dir.path().join("shop");
    fs::create_dir(&project).unwrap();
    fs::write(project.join("compose.yaml"), BUILT).unwrap();
    fs::write(project.join("Dockerfile"), "FROM busybox\nCOPY conf /app/conf\n").unwrap();
    let lab = Lab::start_hiding("image-files", 1, 0, &[dir.path()]);
    let [drover, _] = Client::both(&lab, "m1");
    drover.load("busybox");
    let shop = Shop { lab: &lab, project: &project };
    shop.deploy_after("mkdir conf && echo 1 | tee conf/a conf/b").success();

    shop.deploy_after("echo 2 | tee conf/a conf/b").success();
    shop.wait_for_files("conf/a:2 conf/b:2");
    drover.run("stack rollback shop").success();
    shop.wait_for_files("conf/a:1 conf/b:1");

    shop.sh("drover exec shop_web sh -c 'echo own >/app/conf/a'").success();
    shop.deploy_after("echo 3 | tee conf/a conf/b").success();
    shop.wait_for_files("conf/a:own conf/b:3");
}

const WORKING_COPY: &str = "
services:
  web:
    image: busybox
    init: true
    command: sh -c 'grep -q . /conf/a && exec httpd -f -p 3000'
    volumes: ['./src:/app', './conf:/conf']
    x-drover-routes: [{url: 'http://shop.test', port: 3000}]
    deploy: {update_config: {monitor: 1s}}
";

#[test]
fn working_copy_is_deployed_without_needless_refusals() {
    let dir = tempfile::tempdir().unwrap();
    let project = dir.path().join("shop");
    fs::create_dir(&project).unwrap();
    fs::write(project.join("compose.yaml"), WORKING_COPY).unwrap();
    fs::write(project.join(".gitignore"), ".venv\nenv\n*.sqlite3\n").unwrap();
    let lab = Lab::start_hiding("working-copy", 1, 0, &[dir.path()]);
    let [drover, _] = Client::both(&lab, "m1");
    drover.load("busybox");
    let shop = Shop { lab: &lab, project: &project };
    let files =
        "mkdir -p src/.venv conf && echo 1 | tee src/main src/env conf/a && ln -s /bin/sh src/.venv/sh";
    shop.sh(&format!("git init -q && {files} && {COMMIT}")).success();

    let database = r"printf 'SQLite format 3\0' >src/db.sqlite3";
    shop.deploy_after(database).fails_with(&["local-database", "./src/db.sqlite3"]);
    let first = shop.deploy_after("rm src/db.sqlite3");
    assert!(first.is_success() && first.stderr.contains("./src/.venv are not uploaded"), "{first:?}");
    assert!(first.stderr.contains("http://shop.test: ready"), "{first:?}");

    // A log beside an ignored file does not hold back its edits.
    drover.run("exec shop_web touch /app/debug.log").success();
    shop.deploy_after(&format!("{database} && echo 2 >src/env")).prints(&["changed ./src/env"]);
    assert_eq!(drover.run("exec shop_web grep -r . /app/env").success(), "2");
    drover.run("exec shop_web test ! -e /app/db.sqlite3").success();

    // A file that was deployed before Git tracked it is deleted with it.
    shop.deploy_after("echo 1 >src/early").prints(&["added ./src/early"]);
    shop.deploy_after("rm src/early").prints(&["removed ./src/early"]);
    shop.deploy_after("touch src/cache.sqlite3").prints(&["skipped ./src/cache.sqlite3"]);
    shop.sh("rm src/cache.sqlite3").success();

    // The advised command also works if the written file keeps the service from starting.
    drover.run("exec shop_web sh -c ': >/conf/a; killall httpd'");
    drover.wait_for_output("service ps shop_web", "Failed");
    let overwrite = "drover cp ./conf/a shop_web:/conf/a";
    shop.deploy_after("echo 2 >conf/a").fails_with(&["file-conflict", overwrite]);
    eventually("the file is copied", || shop.sh(overwrite).into_result());
    shop.deploy_after("true").success();

    // A mount that gets `:ro` keeps its volume, unless it asks for an upload.
    shop.deploy_after("sed -i 's,:/app,&:ro,' compose.yaml && rm -r src/.venv").prints(&["./src: volume"]);
    let upload = "{type: bind, source: ./conf, target: /conf, read_only: true, bind: {x-ship: true}}";
    drover.run("exec shop_web touch /conf/written").success();
    shop.deploy_after(&format!("sed -i \"s#'./conf:/conf'#{upload}#\" compose.yaml"))
        .fails_with(&["abandoned-data"]);
    shop.deploy_after("drover exec shop_web rm /conf/written").prints(&["./conf: uploaded read-only"]);

    shop.deploy_after("sed -i 's,port: 3000,port: 80,' compose.yaml")
        .fails_with(&["listen on port 3000, and not on port 80"]);

    // The nodes lack the path that Docker's client sends for the uploaded directory.
    let web = "{image: busybox, command: sleep 999, volumes: ['./src:/app', './conf:/conf:ro']}";
    fs::write(project.join("docker.yaml"), format!("version: '3.8'\nservices: {{web: {web}}}")).unwrap();
    shop.sh("docker stack deploy --resolve-image never -c docker.yaml shop").success();
    drover.wait_for_output("exec shop_web ps", "sleep 999");
    assert_eq!(drover.run("exec shop_web cat /conf/a /app/env").success(), "2\n2");

    // A writable host path is never made read-only.
    let writable = "sed -i 's,./conf:/conf:ro,/tmp:/conf,' docker.yaml";
    shop.sh(&format!("{writable} && docker stack deploy --resolve-image never -c docker.yaml shop"))
        .success();
    drover.wait_for_output("exec shop_web sh -c 'test -w /conf && echo writable'", "writable");
}
