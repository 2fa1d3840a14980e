//! Which env files are read, and what they may refer to. The expected values are those of `docker compose config`.

use crate::fixture::{InMemoryHost, request};
use crate::{LoadRequest, load};

fn environment(request: &LoadRequest, host: &InMemoryHost) -> String {
    match load(request, host).and_then(|project| project.stack("s", host)) {
        Ok(mut stack) => stack.services.remove(0).spec.task_template.container_spec.unwrap().env.join(" "),
        Err(problems) => problems.to_string(),
    }
}

#[test]
fn env_file_of_a_service_refers_to_earlier_files_and_its_environment() {
    for (own, first, second, expected) in [
        ("", "A=1", "B=${A}x", "A=1 B=1x"),
        ("", "A=1", "A", "A=1"),
        ("", "LEVEL=1", "B=$LEVEL", "B=info LEVEL=1"),
        ("A=z", "", "B=${A}x", "A=z B=zx"),
        ("A =1", "", "", "ends with a space: remove it"),
    ] {
        let file = format!("services: {{a: {{image: x, env_file: [e, f], environment: [{own}]}}}}");
        let host = InMemoryHost::with(&[("compose.yaml", &file), ("e", first), ("f", second)]);

        let result = environment(&request(&["compose.yaml"]), &host);

        assert!(result.ends_with(expected), "{second}: {result}");
    }
}

#[test]
fn variables_of_a_project_come_from_the_files_that_compose_reads() {
    let mut host = InMemoryHost::with(&[
        ("d/compose.yaml", "services: {a: {image: x, environment: [A, B]}}"),
        ("d/.env", "A=project\nB=project"),
        (".env", "A=current"),
        ("e", "A=1\nB=1"),
        ("f", "A=2\nA=${A}3\nB"),
    ]);
    let named = request(&["d/compose.yaml"]);
    let found = LoadRequest { has_default_files: true, ..named.clone() };
    let with_files = LoadRequest { env_files: vec!["e".into(), "f".into()], ..found.clone() };

    assert_eq!(environment(&named, &host), "A=project B=project");
    assert_eq!(environment(&found, &host), "A=current B=project");
    assert_eq!(environment(&with_files, &host), "A=23 B=1");
    host.variables.insert("COMPOSE_DISABLE_ENV_FILE".into(), "true".into());
    assert_eq!(environment(&found, &host), "A B");
}
