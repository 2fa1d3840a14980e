//! The application of the tables: BusyBox's HTTP server with a marker as its data, and its clients.

use std::collections::VecDeque;
use std::io::Write;
use std::net::{SocketAddr, TcpStream};
use std::sync::mpsc::{self, Sender, TryRecvError};
use std::time::Duration;

use super::failure::Failure;
use crate::support::{Lab, image_archive};

pub const MARKER: &str = "order-4711";
pub const CREATE: &str = "drover service create -q --no-resolve-image --stop-grace-period 0s \
                          --mount type=bind,source=/run/app,target=/app,readonly";
/// Serves the marker that all hosts have.
pub const SERVER: &str = "httpd -f -h /app";
/// Serves a marker that exists only once.
pub const DATABASE: &str = "httpd -f -h /data";
/// Runs [`SCRIPT`] for each request.
pub const FRONTEND: &str = "httpd -f -h /app/frontend";
/// The URL of the service of [`create_database`].
pub const DATABASE_URL: &str = "http://node:8080";

const SCRIPT: &str = r#"#!/bin/sh
fail() { printf 'HTTP/1.1 %s Error\r\nContent-Length: 0\r\nConnection: close\r\n\r\n' "$1"; exit; }
[ "$SLOT" != 1 ] || fail 503
[ -z "$DELAY" ] || sleep "$DELAY"
if [ "$PEER" ]; then data=$(wget -qO- "http://$PEER/") || fail 500; else read -r data </app/index.html; fi
printf 'Content-Type: text/plain\r\n\r\n%s\n' "$data"
"#;
/// The time for which a client waits for its response.
const PATIENCE_SECONDS: usize = 15;

/// Starts a lab whose hosts have the image and the files. Each host has its own `/run`.
pub fn start_lab(name: &str, managers: u8, workers: u8) -> Lab {
    let lab = Lab::start_for_faults(name, managers, workers);
    lab.load_on_all_hosts(&image_archive("busybox"));
    let install = r#"mkdir -p /run/app/frontend/cgi-bin && cd /run/app && echo "$0" >index.html &&
        printf %s "$1" >frontend/cgi-bin/index.cgi && chmod -R 755 ."#;
    for host in lab.hosts() {
        lab.run(host, &["sh", "-c", install, MARKER, SCRIPT]).success();
    }
    lab
}

/// Creates `db` on the published port 8080, with the marker in a volume of a host.
pub fn create_database(lab: &Lab, host: &str, flags: &str) {
    let create = "drover service create -q --no-resolve-image --stop-grace-period 0s --update-monitor 1s";
    let volume = "--mount source=data,target=/data";
    lab.sh("m1", &format!("{create} --name db -p 8080:80 {volume} {flags} busybox {DATABASE}")).success();
    lab.sh(host, &write_marker("db")).success();
}

/// Returns a row after which the service of [`create_database`] has to answer.
pub fn cluster_failure<'a>(title: &str, kind: &str, object: &str) -> Failure<'a> {
    Failure::new(title, kind, object).answers_at(DATABASE_URL)
}

/// Returns a row that creates a service.
pub fn service<'a>(title: &str, kind: &str, name: &str, arguments: &str) -> Failure<'a> {
    Failure::new(title, kind, name).induce(&format!("{CREATE} -d --name {name} {arguments}"))
}

/// Returns the flags for `http://NAME.test`, with a restriction that no remedy may remove.
pub fn route(name: &str) -> String {
    format!("--route http://{name}.test --label drover.route.port=80 --label drover.route.deny=192.0.2.7")
}

pub fn update<'a>(lab: &'a Lab, arguments: &str) -> impl Fn() + use<'a> {
    shell(lab, &format!("drover service update -d --no-resolve-image {arguments}"))
}

/// Returns a function that runs a shell command on the first manager.
pub fn shell<'a>(lab: &'a Lab, line: &str) -> impl Fn() + use<'a> {
    let line = line.to_owned();
    move || drop(lab.sh("m1", &line).success())
}

/// Returns a shell expression for a running container of a service.
pub fn container(service: &str) -> String {
    format!("\"$(drover ps -q --filter label=com.docker.swarm.service.name={service} | head -1)\"")
}

pub fn exec(service: &str, script: &str) -> String {
    format!("drover exec {} sh -c '{script}'", container(service))
}

pub fn write_marker(service: &str) -> String {
    exec(service, &format!("echo {MARKER} >/data/index.html"))
}

/// Returns the command that sends a request to a host, whatever the name in the URL is.
pub fn curl(lab: &Lab, host: &str, url: &str) -> String {
    format!("curl -fksS -m {PATIENCE_SECONDS} --noproxy '*' --connect-to ::{}: {url}", lab.address(host))
}

/// Clients that each send one request per second, until this is dropped.
pub struct Clients(Sender<String>);

impl Clients {
    pub fn start(lab: &Lab) -> Self {
        let address = SocketAddr::from((lab.address("m1"), 80));
        let (sender, added) = mpsc::channel::<String>();
        std::thread::spawn(move || {
            let (mut requests, mut waiting) = (Vec::<String>::new(), VecDeque::new());
            loop {
                match added.try_recv() {
                    Ok(request) => requests.push(request),
                    Err(TryRecvError::Disconnected) => return,
                    Err(TryRecvError::Empty) => {
                        waiting.push_front(Vec::from_iter(requests.iter().map(|it| send(address, it))));
                        waiting.truncate(PATIENCE_SECONDS);
                        std::thread::sleep(Duration::from_secs(1));
                    }
                }
            }
        });
        Self(sender)
    }

    /// Adds a client of the [`route`] of a service.
    pub fn add(&self, name: &str) {
        let request = format!("GET / HTTP/1.1\r\nHost: {name}.test\r\nConnection: close\r\n\r\n");
        self.0.send(request).expect("the thread runs");
    }
}

fn send(address: SocketAddr, request: &str) -> std::io::Result<TcpStream> {
    let mut stream = TcpStream::connect_timeout(&address, Duration::from_secs(1))?;
    stream.write_all(request.as_bytes())?;
    Ok(stream)
}
