//! All stacks of `tests/stacks` on one lab: deployed together, used, updated under load, and removed.

mod export;
mod lifecycle;
mod shop;
mod usage;

use std::thread;
use std::time::{Duration, Instant};

use crate::support::{
    Client, CommandOutput, Lab, Site, eventually, eventually_within, format_duration, stack_dir, tests_dir,
};

/// The databases of all stacks initialize their files at the same time.
const DATABASE_SECONDS_MAX: u64 = 300;
/// The images that each host needs. Services with local volumes run on the manager.
const IMAGES: [(&str, &[&str]); 2] = [
    ("m1", &["busybox", "nginx", "python", "redis", "haproxy", "cron", "postgres", "mariadb"]),
    ("w1", &["busybox", "nginx", "python"]),
];
/// Each stack with the client that deploys it. `docker` supports only the older compose files.
const STACKS: [(&str, &str); 11] = [
    ("blog", "drover"),
    ("guestbook", "drover"),
    ("voting", "docker"),
    ("queue", "drover"),
    ("echo", "docker"),
    ("gateway", "drover"),
    ("overrides", "drover"),
    ("jobs", "docker"),
    ("collectors", "docker"),
    ("logs", "drover"),
    ("strict", "drover"),
];
/// The stacks with a service `db`. Beside all other stacks, its initialization would get too little CPU time.
const WITH_DATABASE: [&str; 3] = ["blog", "guestbook", "voting"];

#[test]
fn stacks_are_deployed_updated_and_removed() {
    let shop_dir = tempfile::tempdir().unwrap();
    let lab = Lab::start_hiding("stacks", 1, 1, &[&tests_dir().join("stacks"), shop_dir.path()]);
    let listing = CommandOutput::run(lab.command_on("m1", &["ls", "-A"]).current_dir(stack_dir("echo")));
    assert_eq!(listing.success(), "", "the hosts lack the files of the stacks");
    let started = Instant::now();
    let print_elapsed = |event: &str| println!("{event} after {}", format_duration(started.elapsed()));
    thread::scope(|hosts| {
        for (host, images) in IMAGES {
            let lab = &lab;
            hosts.spawn(move || images.iter().for_each(|image| load(lab, host, image)));
        }
    });
    print_elapsed("images are there");
    let stacks = Stacks { lab: &lab };
    lab.drover("m1", "node update --label-add disk=ssd m1").success();
    for (stack, client) in STACKS {
        stacks.deploy(client, stack, "").success();
        if WITH_DATABASE.contains(&stack) {
            stacks.wait_for_database(stack);
        }
    }
    print_elapsed("all stacks are deployed");

    usage::use_all_stacks(&stacks);
    print_elapsed("all stacks were used");
    // The other client detects that nothing has changed.
    stacks.deploy("drover", "echo", "").prints(&["Keeping services"]);
    for (stack, _) in STACKS {
        export::deploy_export(&lab, stack, "--resolve-image never");
    }
    usage::update_under_load(&stacks);
    print_elapsed("stacks were changed at work");
    shop::changes(&lab, shop_dir.path());
    print_elapsed("the shop has changed");

    let names: Vec<&str> = STACKS.iter().map(|(name, _)| *name).collect();
    lab.docker("m1", "stack rm echo jobs").prints(&["Removing network echo_inner"]);
    lab.drover(
        "m1",
        &format!("stack rm --accept-risk owned-secret shop {}", names_except(&names, &["echo", "jobs"])),
    )
    .prints(&["Removing secret shop_db-password.2"]);
    assert_eq!(lab.drover("m1", "stack ls -q").code, Some(125));
    assert_eq!(lab.drover("m1", "secret ls -q").success() + &lab.drover("m1", "config ls -q").success(), "");
    lab.wait_until_clean();
    print_elapsed("nothing is left");
}

fn load(lab: &Lab, host: &str, image: &str) {
    Client { lab, host, program: "drover" }.load(image);
}

fn names_except(names: &[&str], excluded: &[&str]) -> String {
    let names: Vec<&str> = names.iter().filter(|name| !excluded.contains(name)).copied().collect();
    names.join(" ")
}

/// The stacks of a lab with one manager and one worker.
struct Stacks<'a> {
    lab: &'a Lab,
}

impl Stacks<'_> {
    /// Deploys a stack of `tests/stacks` with environment variables.
    fn deploy(&self, client: &str, stack: &str, variables: &str) -> CommandOutput {
        let dir = stack_dir(stack);
        let mut files = format!("-c {}", dir.join("compose.yaml").display());
        let production = dir.join("compose.production.yaml");
        if production.exists() {
            files += &format!(" -c {}", production.display());
        }
        // Each host of a lab has its socket at another path.
        let socket = self.lab.host_dir("{{.Node.Hostname}}").join("drover.sock");
        let line = format!(
            "DOCKER_SOCKET='{}' STRICT_KEY=open {variables} {client} stack deploy -d --resolve-image never {files} {stack}",
            socket.display()
        );
        self.lab.workstation("m1", &tests_dir(), &line)
    }

    fn wait_for_database(&self, stack: &str) {
        eventually_within(DATABASE_SECONDS_MAX, &format!("{stack}_db is healthy"), || {
            thread::sleep(Duration::from_secs(1));
            let list =
                self.lab.drover("m1", &format!("service ls --filter name={stack}_db")).into_result()?;
            if list.contains(" 1/1 ") { Ok(()) } else { Err(list) }
        });
    }

    /// Returns a published port of a stack on the worker, which may run no task of it.
    fn site(&self, port: u16) -> Site {
        Site::at(self.lab.address("w1"), port)
    }

    /// Runs a command in the container of a service on the manager.
    fn exec(&self, service: &str, command: &str) -> Result<String, String> {
        let id = self.lab.drover("m1", &format!("ps -q --filter name={service}.")).into_result()?;
        self.lab
            .drover("m1", &format!("exec {} {command}", id.lines().next().unwrap_or("none")))
            .into_result()
    }

    /// Waits until the output of a command in a service's container contains a text.
    #[track_caller]
    fn wait_for_exec_output(&self, service: &str, command: &str, expected: &str) {
        eventually(&format!("{service}: `{command}` prints {expected:?}"), || {
            let text = self.exec(service, command)?;
            if text.contains(expected) { Ok(()) } else { Err(text) }
        });
    }
}
