//! `docs/deploy/ci.md`: runs the `sh` blocks of the page and the workflows of `examples/ci`, with the tutorial's application.

pub mod compose_examples;
mod release_server;
mod runner;
mod variables;

use std::path::Path;
use std::{fs, thread};

use self::runner::{ENVIRONMENT_SLUG, Event, Runner};
use crate::start::manual::copy_example;
use crate::support::{Client, Lab, eventually, tests_dir};

/// A name that Git accepts, and that is too long for DNS.
const BRANCH: &str = "Fix/$(false);`false`\"'ü_and-a-description-that-exceeds-the-length-of-a-label";
const PRODUCTION_URL: &str = "http://notes.localhost";

#[test]
fn workflows_deploy_the_tutorial_and_its_previews_as_the_role_deploy() {
    let (project, home) = (copy_example(), tempfile::tempdir().unwrap());
    let lab = Lab::start_hiding("pipelines", 1, 0, &[project.path(), home.path()]);
    prepare(&lab, project.path());
    let release_url = release_server::start();
    let runner = Runner { project: project.path(), home: home.path(), release_url: &release_url };
    let [setup, other_commands]: [String; 2] = code_blocks("deploy/ci.md", "sh").try_into().unwrap();
    let setup = setup.replace("m1.example.com", &lab.address("m1").to_string());
    lab.workstation("m1", home.path(), &format!("set -e\n{setup}")).success();
    compose_examples::deploy_all(&lab, runner);
    variables::deploy_without_env_file(&lab, runner);

    let previews = thread::scope(|scope| {
        let github = scope.spawn(|| runner.run_github("preview", Event::Push(BRANCH)));
        let gitlab = scope.spawn(|| runner.run_gitlab("preview"));
        runner.run_github("production", Event::Push("main"));
        [github.join().unwrap(), gitlab.join().unwrap()]
    });

    assert!(previews[0].starts_with("https://notes-preview-fix-false-false-"), "{previews:?}");
    for url in [PRODUCTION_URL, previews[0].as_str(), previews[1].as_str()] {
        wait_for_page(&lab, url, "Notes");
        // Each stack has its own database.
        assert_eq!(request(&lab, &format!("-d Milk {url}")).unwrap(), "Saved note 1");
    }
    runner.run("preview", "drover service rm notes_web").fails_with(&["concerns the stack notes"]);
    let add_secret = "drover service update -d --secret-add source=db-password,target=other";
    runner
        .run("preview", &format!("{add_secret} notes-{ENVIRONMENT_SLUG}_web"))
        .fails_with(&["--grant-add secret=db-password"]);

    replace(&project.path().join("app.py"), "\"Notes\"", "\"Tasks\"");
    thread::scope(|scope| {
        scope.spawn(|| runner.run_github("preview", Event::Delete(BRANCH)));
        scope.spawn(|| runner.run_gitlab("remove-preview"));
        runner.run_gitlab("production");
    });

    wait_for_page(&lab, PRODUCTION_URL, "Tasks");
    assert_eq!(lab.drover("m1", "stack ls --format {{.Name}}").success(), "notes");
    eventually("the volumes of the previews are deleted", || {
        let volumes = lab.drover("m1", "volume ls -q").into_result()?;
        let is_kept =
            |name: &str| name.starts_with("notes_") || name.starts_with(compose_examples::STACK_PREFIX);
        if volumes.lines().all(is_kept) { Ok(()) } else { Err(volumes) }
    });
    runner.run_github("preview", Event::Delete("never-deployed"));

    runner.run("production", &other_commands).prints(&["1 | Milk"]);

    wait_for_page(&lab, PRODUCTION_URL, "Notes");
    let problems = runner.run("production", "drover why");
    assert!(!problems.stdout.is_empty(), "{problems:?}");
}

/// Lets the project and the cluster work without outside servers, and with one replica.
fn prepare(lab: &Lab, project: &Path) {
    let [drover, _] = Client::both(lab, "m1");
    drover.run("swarm update --acme-directory none").success();
    for (image, name, file) in
        [("python", "python:3.13-slim", "Dockerfile"), ("postgres", "postgres:17", "compose.yaml")]
    {
        drover.load(image);
        drover.run(&format!("tag {image} localhost:5000/{name}")).success();
        replace(&project.join(file), name, &format!("localhost:5000/{name}"));
    }
    replace(&project.join("compose.yaml"), "replicas: 3", "replicas: 1");
    let overrides = "compose.preview.yaml";
    fs::copy(tests_dir().join("../examples/ci").join(overrides), project.join(overrides)).unwrap();
}

fn replace(file: &Path, old: &str, new: &str) {
    let text = fs::read_to_string(file).unwrap();
    assert!(text.contains(old), "{} lacks {old}", file.display());
    fs::write(file, text.replace(old, new)).unwrap();
}

fn code_blocks(page: &str, language: &str) -> Vec<String> {
    let page = fs::read_to_string(tests_dir().join("../docs").join(page)).unwrap();
    let blocks = page.split("```").skip(1).step_by(2);
    blocks.filter_map(|block| block.strip_prefix(language)?.strip_prefix('\n')).map(str::to_owned).collect()
}

fn request(lab: &Lab, arguments: &str) -> Result<String, String> {
    lab.sh("m1", &format!("curl -fsSk --noproxy '*' --connect-to ::{}: {arguments}", lab.address("m1")))
        .into_result()
}

fn wait_for_page(lab: &Lab, url: &str, title: &str) {
    eventually(&format!("{url} has the title {title}"), || {
        request(lab, url).and_then(|page| if page.starts_with(title) { Ok(()) } else { Err(page) })
    });
}
