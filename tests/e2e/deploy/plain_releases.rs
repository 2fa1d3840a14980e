//! Releases of real gunicorn or node, and PostgreSQL, behind nginx, from a file without update settings or health checks.

use std::fs;
use std::path::Path;

use crate::support::{Client, CommandOutput, Lab, Load, eventually, fetch, is_full_size};

const PORT: u16 = 8080;
const COMPOSE: &str = "
name: shop
services:
  nginx:
    image: nginx
    ports: ['8080:80']
    volumes: ['./site.conf:/etc/nginx/conf.d/default.conf:ro']
    depends_on: [web]
  web:
    build: ./web
    depends_on: [db]
  db:
    image: postgres
    command: postgres -c config_file=/etc/postgresql.conf
    environment: {POSTGRES_PASSWORD: password}
    volumes: ['data:/var/lib/postgresql/data', './postgresql.conf:/etc/postgresql.conf:ro']
volumes:
  data:
";
const WITHOUT_DATABASE: &str = "
name: shop
services:
  nginx:
    image: nginx
    ports: ['8080:80']
    volumes: ['./site.conf:/etc/nginx/conf.d/default.conf:ro']
    depends_on: [web]
  web:
    build: ./web
";
const WITHOUT_NGINX: &str = "
name: shop
services:
  web:
    build: ./web
    ports: [{published: 8080, target: 8000, app_protocol: http}]
";
const SITE: &str = "server { listen 80; location / { proxy_pass http://web:8000; } }";

/// A web server, and a program for it. The words in capitals are replaced by the values of a [`Version`].
struct Server {
    image: &'static str,
    instructions: &'static str,
    program: &'static str,
}

const GUNICORN: Server = Server {
    image: "gunicorn",
    instructions: r#"
COPY program app.py
ENTRYPOINT ["gunicorn", "--bind", "ADDRESS:8000", "MODULE"]
"#,
    program: r#"
import contextlib
import psycopg2

def application(environ, start_response):
    with contextlib.closing(psycopg2.connect("host=db user=postgres password=password")) as database:
        database.cursor().execute("select 1")
    start_response("STATUS", [])
    return [b"release: RELEASE\n"]
"#,
};

/// From its second release on, this program accepts connections and answers no request.
const HANGING: Server = Server {
    program: r#"
import time

def application(environ, start_response):
    time.sleep(3600 * RELEASE)
    start_response("STATUS", [])
    return [b"release: RELEASE\n"]
"#,
    ..GUNICORN
};

/// Like most programs for node, this one has no handler for SIGTERM.
const NODE: Server = Server {
    image: "node",
    instructions: r#"
COPY program app.js
CMD ["node", "MODULE.js"]
"#,
    program: r#"
const { Pool } = require("pg");
const database = new Pool({ host: "db", user: "postgres", password: "password" });
database.on("error", console.error);

require("http").createServer((request, response) => {
  database.query("select 1", (error) => {
    response.statusCode = error ? 500 : parseInt("STATUS");
    response.end("release: RELEASE\n");
  });
}).listen(8000, "ADDRESS");
"#,
};

/// What a release consists of, apart from its number.
#[derive(Clone, Copy)]
struct Version {
    compose: &'static str,
    module: &'static str,
    address: &'static str,
    status: &'static str,
    database_setting: &'static str,
}

const GOOD: Version = Version {
    compose: COMPOSE,
    module: "app",
    address: "0.0.0.0",
    status: "200 OK",
    database_setting: "max_connections = 50",
};

#[test]
fn good_releases_of_gunicorn_lose_no_request_and_bad_ones_are_undone() {
    check_releases(&GUNICORN);
}

#[test]
fn good_releases_of_node_lose_no_request_and_bad_ones_are_undone() {
    check_releases(&NODE);
}

#[test]
fn version_that_hangs_is_undone_twice_in_a_row() {
    check_hanging_releases("hanging", WITHOUT_NGINX);
}

#[test]
fn version_that_hangs_behind_nginx_is_undone_twice_in_a_row() {
    check_hanging_releases("hanging-nginx", WITHOUT_DATABASE);
}

fn check_hanging_releases(name: &str, compose: &'static str) {
    let dir = tempfile::tempdir().unwrap();
    let lab = Lab::start_hiding(name, 1, 0, &[dir.path()]);
    let (client, host) = (Client { lab: &lab, host: "m1", program: "drover" }, lab.address("m1"));
    ["nginx", HANGING.image].into_iter().for_each(|image| client.load(image));
    let version = Version { compose, ..GOOD };
    deploy(&lab, dir.path(), &HANGING, 0, version).success();
    let _visitors = Load::start(&[host], PORT);
    let wait_for_baseline = || {
        eventually("the first release answers 20 requests in a row", || {
            (0..20).try_for_each(|_| fetch(host, PORT).map(drop))
        });
    };
    wait_for_baseline();

    for release in [1, 2] {
        let output = deploy(&lab, dir.path(), &HANGING, release, version);

        let text = format!("{}\n{}", output.stdout, output.stderr);
        assert!(output.code == Some(1) && text.contains("answers worse"), "{text}");
        wait_for_baseline();
    }
}

fn check_releases(server: &Server) {
    let dir = tempfile::tempdir().unwrap();
    let lab = Lab::start_hiding(&format!("plain-{}", server.image), 1, 0, &[dir.path()]);
    let (client, host) = (Client { lab: &lab, host: "m1", program: "drover" }, lab.address("m1"));
    ["nginx", server.image, "postgres"].into_iter().for_each(|image| client.load(image));
    let wait_for_release = |release: u32| {
        eventually(&format!("release {release} serves"), || match fetch(host, PORT)?.get("release") {
            Some(served) if *served == release.to_string() => Ok(()),
            served => Err(format!("{served:?}")),
        });
    };
    deploy(&lab, dir.path(), server, 0, GOOD).success();
    wait_for_release(0);
    let last = if is_full_size() { 10 } else { 2 };

    let load = Load::start(&[host], PORT);
    for release in 1..=last {
        deploy(&lab, dir.path(), server, release, GOOD).success();
        wait_for_release(release);
    }
    println!("{}", load.stop().assert_no_failures());

    let _visitors = Load::start(&[host], PORT);
    for (release, bad) in [
        (last + 1, Version { module: "missing", ..GOOD }),
        (last + 2, Version { address: "127.0.0.1", ..GOOD }),
        (last + 3, Version { status: "500 Internal Server Error", ..GOOD }),
        (last, Version { database_setting: "max_conections = 50", ..GOOD }),
    ] {
        let output = deploy(&lab, dir.path(), server, release, bad);
        println!("{}\n{}", output.stdout, output.stderr);

        assert_eq!(output.code, Some(1));
        wait_for_release(last);
    }
}

fn deploy(lab: &Lab, dir: &Path, server: &Server, release: u32, version: Version) -> CommandOutput {
    let Version { compose, module, address, status, database_setting } = version;
    let fill = |template: &str| {
        let text = template.replace("MODULE", module).replace("ADDRESS", address);
        text.replace("STATUS", status).replace("RELEASE", &release.to_string())
    };
    fs::create_dir_all(dir.join("web")).unwrap();
    for (name, text) in [
        ("compose.yaml", compose.to_owned()),
        ("site.conf", SITE.to_owned()),
        ("postgresql.conf", format!("{database_setting}\n")),
        ("web/Dockerfile", format!("FROM {}{}", server.image, fill(server.instructions))),
        ("web/program", fill(server.program)),
    ] {
        fs::write(dir.join(name), text).unwrap();
    }
    lab.workstation("m1", dir, "drover stack deploy")
}
