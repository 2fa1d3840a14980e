//! Follows `docs/start/from-compose.md`. `m1` is the server, with dockerd 28.

use std::fs;

use tempfile::TempDir;

use super::project::Project;
use crate::support::{Client, CommandOutput, Lab, eventually, image_archive, tests_dir, transcript};

/// The images of `tests/images`, and their names in the test.
const IMAGES: [(&str, &str); 2] =
    [("busybox", "localhost:5000/shop"), ("postgres", "localhost:5000/postgres")];
/// The application serves its uploads, which only its user can read and write.
const WEB: &str = "localhost:5000/shop
    user: '1234'
    init: true
    command: httpd -f -p 8000 -h /uploads";
const SQL: &str = "psql -U postgres -v ON_ERROR_STOP=1 -Atc";
const WARNING: &str = "volume shop_search starts empty, but Docker has data under that name on node m1";
const COMMIT: &str = "git -c user.name=test -c user.email=test@localhost commit -qam change";
const COMPOSE: &str = "docker compose exec -T";
/// The counterpart of [`COMPOSE`].
const CLUSTER: &str = "in_cluster";

#[test]
fn project_moves_to_a_cluster_and_back_with_its_data() {
    let page = fs::read_to_string(tests_dir().join("../docs/start/from-compose.md")).unwrap();
    let file = code_blocks(&page, "yaml")
        .replace("registry.example.com/shop:1.4", WEB)
        .replace("postgres:17", "localhost:5000/postgres");
    let server = Server::start(&file);
    let mut sections = page.split("\n## ").skip(1);
    let mut follow = |heading| server.follow(sections.next().unwrap().strip_prefix(heading).unwrap());
    server.sh("docker compose up --detach").success();
    server.query(COMPOSE, "CREATE TABLE notes (text text)");
    server.add_data(COMPOSE, "before");
    server.sh("touch data/uploads/deleted").success();

    server.sh("drover stack deploy shop").fails_with(&["docker compose stop"]);
    follow("Deploy");
    server.sh("in_cluster web rm /uploads/deleted").success();
    server.add_data(CLUSTER, "cluster");
    for (checkout, options) in [("workstation", ""), ("ci", "--depth 1")] {
        server.deploy_from_a_clone(checkout, options);
        server.assert_data(CLUSTER, "before\ncluster");
    }
    server.sh("git pull -q origin main && drover stack deploy shop").success();
    server.assert_data(CLUSTER, "before\ncluster");
    assert_eq!(server.sh("cat data/uploads/.list").success(), "before");

    server.new_volume_beside_that_of_docker_gets_a_warning();
    follow("Named volumes");
    server.sh("drover volume export --node m1 shop_search | tar -t").prints(&["words"]);
    server.host_path_is_adopted_for_good_by_a_release_that_fails();

    follow("Go back");
    server.add_data(COMPOSE, "returned");
    server.assert_data(COMPOSE, "before\ncluster\nreturned");
    server.sh("drover stack plan shop").fails_with(&["abandoned-data", "drover stack deploy --adopt shop"]);
    assert_eq!(sections.next(), None);
}

/// Returns the lines of all code blocks in one language.
fn code_blocks(text: &str, language: &str) -> String {
    let blocks = text.split("```").skip(1).step_by(2);
    blocks.filter_map(|block| block.strip_prefix(language)?.strip_prefix('\n')).collect()
}

struct Server {
    project: Project,
    /// The server and the workstation have different files there.
    checkouts: TempDir,
}

impl Server {
    /// Starts dockerd, and creates a checkout whose uploads have a tracked file.
    fn start(file: &str) -> Self {
        let programs =
            std::env::var("DROVER_CURRENT_DOCKERD").expect("tests/scripts/current-dockerd.sh runs this test");
        let checkouts = tempfile::tempdir().unwrap();
        let project = Project::on(Lab::start_hiding("from-compose", 1, 0, &[checkouts.path()]));
        let server = Self { project, checkouts };
        let (lab, dockerd) = (&server.project.lab, tests_dir().join("e2e/swarm/swarm_import/dockerd.sh"));
        lab.prepare_for_dockerd("m1");
        lab.sh("m1", &format!("PATH={programs}:$PATH {}", dockerd.display())).success();
        lab.run_lab("start", &["m1"]).success();
        eventually("the manager has restarted", || lab.leader("m1"));
        server.project.write("compose.yaml", file);
        server.project.sh(&format!("mkdir {}/shop", server.checkouts.path().display())).success();
        let (client, origin) = (Client { lab, host: "m1", program: "drover" }, server.origin());
        for (image, name) in IMAGES {
            let archive = image_archive(image);
            server
                .sh(&format!("docker load -i {} && docker tag {image} {name}", archive.display()))
                .success();
            client.load(image);
            client.run(&format!("tag {image} {name}")).success();
        }
        let files = "cp ~/app/compose.yaml . && echo /data >.gitignore && install -d -m 700 -o 1234 data/uploads \
                     && echo server >data/uploads/.version";
        let repository = format!(
            "git init -q -b main && git add -f . && {COMMIT} && git init -q --bare -b main {origin} \
             && git remote add origin file://{origin} && git push -q origin main"
        );
        server.sh(&format!("{files} && {repository}")).success();
        server
    }

    fn origin(&self) -> String {
        self.project.path("shop.git").display().to_string()
    }

    /// Runs a shell command in the checkout of the server.
    fn sh(&self, line: &str) -> CommandOutput {
        let in_cluster = r#"in_cluster() { name=shop_$1; shift; drover exec "$name.1" "$@"; }"#;
        let dir = self.checkouts.path().display();
        self.project
            .sh(&format!("cd {dir}/shop; export DOCKER_HOST=unix:///run/docker.sock; {in_cluster}; {line}"))
    }

    fn on_workstation(&self, line: &str) -> CommandOutput {
        self.project.lab.workstation("m1", self.checkouts.path(), line)
    }

    fn follow(&self, section: &str) {
        for step in transcript::steps(&code_blocks(section, "console")) {
            let output = self.sh(&format!("({}) 2>&1", step.command)).success();
            for line in &step.output {
                assert!(
                    transcript::occurs_in(line, &output),
                    "{}: {line:?} is not in:\n{output}",
                    step.command
                );
            }
        }
    }

    fn deploy_from_a_clone(&self, name: &str, options: &str) {
        let clone = format!("git clone -q {options} file://{} {name} && cd {name}", self.origin());
        let edit = format!("echo {name} >data/uploads/.version && {COMMIT} && git push -q");

        self.on_workstation(&format!("{clone} && {edit} && drover stack deploy shop")).success();

        assert_eq!(self.sh("in_cluster web cat /uploads/.version").success(), name);
    }

    fn query(&self, exec: &str, statement: &str) -> String {
        eventually("the database is ready", || {
            self.sh(&format!("{exec} db pg_isready -h 127.0.0.1")).into_result()
        });
        self.sh(&format!("{exec} db {SQL} \"{statement}\"")).success()
    }

    /// Writes a row, a new upload, and a line of an existing one.
    fn add_data(&self, exec: &str, text: &str) {
        self.query(exec, &format!("INSERT INTO notes VALUES ('{text}')"));
        let upload = format!("umask 077; cd /uploads; touch {text}; echo {text} >>.list");
        self.sh(&format!("{exec} web sh -ec '{upload}'")).success();
    }

    fn assert_data(&self, exec: &str, lines: &str) {
        assert_eq!(self.query(exec, "SELECT text FROM notes ORDER BY text"), lines);
        assert_eq!(self.sh(&format!("{exec} web ls /uploads")).success(), lines);
        assert_eq!(
            self.sh(&format!("{exec} web stat -c %u:%a /uploads /uploads/before")).success(),
            "1234:700\n1234:600"
        );
        let served = eventually("it serves", || self.sh("curl -sSf -m 5 127.0.0.1:8080/.list").into_result());
        assert_eq!(served.0.trim(), lines);
    }

    fn new_volume_beside_that_of_docker_gets_a_warning(&self) {
        let search =
            "docker run --name shop-search-1 -v shop_search:/index localhost:5000/shop touch /index/words";
        self.sh(&format!("docker volume create unused && {search}")).success();
        let create = "service create --detach --replicas 0 --mount src=unused,dst=/a --name early";
        let on_cluster = |args: &str| self.sh(&format!("docker -H $DROVER_HOST {args} 2>&1")).success();

        let created = on_cluster(&format!("{create} --mount src=shop_search,dst=/b drover/whoami"));
        let unmounted = on_cluster("service update --detach --mount-rm /b early");
        let mounted = on_cluster("service update --detach --mount-add src=shop_search,dst=/b early");
        let unchanged = on_cluster("service update --detach --label-add a=b early");

        for (output, count) in [(created, 1), (unmounted, 0), (mounted, 1), (unchanged, 0)] {
            assert_eq!(output.matches("starts empty").count(), count, "{output}");
            assert_eq!(output.matches(WARNING).count(), count, "{output}");
        }
        on_cluster("service rm early");
    }

    /// Each task of the first version adds a line to a log.
    fn host_path_is_adopted_for_good_by_a_release_that_fails(&self) {
        let deploy = |script: &str, is_shipped: bool| {
            let mount =
                format!("{{type: bind, source: ./log, target: /log, bind: {{x-ship: {is_shipped}}}}}");
            let service = format!(
                "{{image: localhost:5000/shop, init: true, restart: always, command: [sh, -c, '{script}'], volumes: [{mount}]}}"
            );
            format!(
                "mkdir -p notes/log && cd notes && echo \"services: {{a: {service}}}\" >compose.yaml && drover stack deploy notes"
            )
        };
        self.sh(&format!("cd .. && {}", deploy("echo start >>/log/a; exec sleep 999", false))).success();

        self.on_workstation(&format!("({}) 2>&1 && exit 1; true", deploy("exit 1", true)))
            .prints(&["no longer used"]);

        self.project.wait_until("drover exec notes_a.1 cat /log/a | wc -l | grep -qv '^[01]$'");
        assert_eq!(self.sh("cat ../notes/log/a").success(), "start");

        // A return to the revision with the host path takes back the edits after the first delivery.
        for version in [1, 2] {
            let edit = format!("mkdir -p notes/log && echo {version} >notes/log/page");
            self.on_workstation(&format!("{edit} && {}", deploy("exec sleep 999", true))).success();
        }
        self.sh("drover stack rollback --to 1 notes").success();
        assert_eq!(self.sh("drover exec notes_a.1 cat /log/page").success(), "1");
    }
}
