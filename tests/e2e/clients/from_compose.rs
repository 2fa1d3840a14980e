//! Follows `docs/start/from-compose.md`. `m1` is the old server, with dockerd 28, and `w1` gets the data.

use std::fs;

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
const WARNING: &str = "volume shop_db starts empty, but Docker has data under that name on node m1";

#[test]
fn project_moves_to_a_cluster_and_back_with_its_data() {
    let page = fs::read_to_string(tests_dir().join("../docs/start/from-compose.md")).unwrap();
    let edited = code_blocks(&page, "yaml")
        .replace("registry.example.com/shop:1.4", WEB)
        .replace("postgres:17", "localhost:5000/postgres");
    let original = edited.replace("uploads:/uploads", "./data:/uploads").replace("  uploads:\n", "");
    let server = OldServer::start();
    let mut sections = page.split("\n## ").skip(1);
    let mut follow = |heading| server.follow(sections.next().unwrap().strip_prefix(heading).unwrap());
    server.write_file(&original);
    server.sh("install -d -m 700 -o 1234 data && docker compose up --detach").success();
    server.query("docker compose exec -T", "CREATE TABLE notes (text text)");
    server.add_data("docker compose exec -T", "before");
    server.new_volume_beside_that_of_docker_gets_a_warning();

    server.write_file(&edited);
    follow("Prepare the file");
    server.failed_copy_creates_no_volume();
    server.deploy_too_early_and_start_again();
    follow("Copy the data");
    follow("Deploy");

    server.add_data("in_cluster", "cluster");
    server.assert_data("in_cluster", "before\ncluster");

    follow("Go back");
    server.write_file(&original);
    follow("Restore the data under Compose");

    server.add_data("docker compose exec -T", "returned");
    server.assert_data("docker compose exec -T", "before\ncluster\nreturned");
    assert_eq!(sections.next(), None);
}

/// Returns the lines of all code blocks in one language.
fn code_blocks(text: &str, language: &str) -> String {
    let blocks = text.split("```").skip(1).step_by(2);
    blocks.filter_map(|block| block.strip_prefix(language)?.strip_prefix('\n')).collect()
}

struct OldServer(Project);

impl OldServer {
    fn start() -> Self {
        let programs =
            std::env::var("DROVER_CURRENT_DOCKERD").expect("tests/scripts/current-dockerd.sh runs this test");
        let server = Self(Project::on(Lab::start("from-compose", 1, 1)));
        let (lab, dockerd) = (&server.0.lab, tests_dir().join("e2e/swarm/swarm_import/dockerd.sh"));
        lab.prepare_for_dockerd("m1");
        lab.sh("m1", &format!("PATH={programs}:$PATH {}", dockerd.display())).success();
        lab.run_lab("start", &["m1"]).success();
        fs::create_dir(server.0.path("shop")).unwrap();
        let worker = Client { lab, host: "w1", program: "drover" };
        for (image, name) in IMAGES {
            let archive = image_archive(image);
            server
                .sh(&format!("docker load -i {} && docker tag {image} {name}", archive.display()))
                .success();
            worker.load(image);
            worker.run(&format!("tag {image} {name}")).success();
        }
        server
    }

    fn write_file(&self, text: &str) {
        self.0.write("shop/compose.yaml", text);
    }

    /// Runs a shell command in the project. `in_cluster` is the counterpart of `docker compose exec -T`.
    fn sh(&self, line: &str) -> CommandOutput {
        let in_cluster = r#"in_cluster() { name=shop_$1; shift; drover exec "$name.1" "$@"; }"#;
        self.0.sh(&format!("cd shop; export DOCKER_HOST=unix:///run/docker.sock; {in_cluster}; {line}"))
    }

    fn follow(&self, section: &str) {
        for step in transcript::steps(&code_blocks(section, "console")) {
            let output = self.sh(&format!("({}) 2>&1", step.command)).success();
            // The plan precedes the copy of the data.
            assert!(step.command.contains("stack plan") || !output.contains("starts empty"), "{output}");
            for line in &step.output {
                assert!(
                    transcript::occurs_in(line, &output),
                    "{}: {line:?} is not in:\n{output}",
                    step.command
                );
            }
        }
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
        self.sh("docker volume create unused").success();
        let create = "service create --detach --replicas 0 --mount src=unused,dst=/a --name early";
        let on_cluster = |args: &str| self.sh(&format!("docker -H $DROVER_HOST {args} 2>&1")).success();
        eventually("the manager has restarted", || self.0.lab.leader("m1"));

        let created = on_cluster(&format!("{create} --mount src=shop_db,dst=/b drover/whoami"));
        let unmounted = on_cluster("service update --detach --mount-rm /b early");
        let mounted = on_cluster("service update --detach --mount-add src=shop_db,dst=/b early");
        let unchanged = on_cluster("service update --detach --label-add a=b early");

        for (output, count) in [(created, 1), (unmounted, 0), (mounted, 1), (unchanged, 0)] {
            assert_eq!(output.matches("starts empty").count(), count, "{output}");
            assert_eq!(output.matches(WARNING).count(), count, "{output}");
        }
        on_cluster("service rm early");
    }

    fn failed_copy_creates_no_volume(&self) {
        let copy = "docker cp misspelled:/uploads/. - | drover volume import --node w1 shop_uploads";

        self.sh(copy).fails_with(&["import volume shop_uploads"]);

        self.0.lab.drover("w1", "volume inspect shop_uploads").fails_with(&["no such volume"]);
    }

    fn deploy_too_early_and_start_again(&self) {
        // Only `w1` has the images.
        self.sh("docker compose stop && drover node update --availability pause m1").success();

        self.sh("drover stack deploy --detach=false shop 2>&1").prints(&[WARNING]);

        self.sh("drover node update --availability active m1 && drover stack rm --detach=false shop")
            .success();
        self.0.lab.drover("w1", "volume rm shop_db shop_uploads").success();
    }
}
