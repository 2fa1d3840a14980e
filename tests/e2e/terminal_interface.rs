//! `drover top` in tmux.

use std::process::Command;

use crate::support::{Client, CommandOutput, Lab, Service, drover, eventually};

/// A terminal in tmux, which ends with the test.
struct Terminal {
    socket: String,
}

impl Terminal {
    fn start(lab: &Lab, args: &str) -> Self {
        let terminal = Self { socket: lab.name().to_owned() };
        let command = format!("{} -H unix://{} {args}", drover().display(), lab.socket("m1").display());
        terminal.run(&["new-session", "-d", "-x", "140", "-y", "30", &command]);
        terminal
    }

    fn run(&self, args: &[&str]) -> String {
        CommandOutput::run(Command::new("tmux").args(["-L", &self.socket]).args(args)).success()
    }

    fn press(&self, keys: &[&str]) {
        self.run(&[&["send-keys"], keys].concat());
    }

    #[track_caller]
    fn wait_for(&self, expected: &str) -> String {
        self.wait_until(&format!("the screen shows {expected:?}"), |screen| screen.contains(expected))
    }

    #[track_caller]
    fn wait_until(&self, condition: &str, is_met: impl Fn(&str) -> bool) -> String {
        let read = || {
            let screen = self.run(&["capture-pane", "-p"]);
            if is_met(&screen) { Ok(screen) } else { Err(screen) }
        };
        eventually(30, condition, read).0
    }
}

impl Drop for Terminal {
    fn drop(&mut self) {
        let _ended = Command::new("tmux").args(["-L", &self.socket, "kill-server"]).output();
    }
}

#[test]
fn cluster_is_operated_in_a_terminal() {
    let lab = Lab::start("top", 1, 1);
    for host in lab.hosts() {
        Client { lab: &lab, host, program: "drover" }.load("busybox");
    }
    let script = "'while true; do echo working; sleep 0.3; done'";
    Service::create(&lab, "m1", "job", &format!("--replicas 2 busybox sh -c {script}")).wait_until_running(2);
    Service::create(&lab, "m1", "huge", "--reserve-cpu 1000 drover/whoami");

    let terminal = Terminal::start(&lab, "top");

    let services = terminal.wait_for("2/2");
    assert!(services.contains("huge") && services.contains("incomplete"), "{services}");
    terminal
        .wait_until("the memory usage is shown", |screen| screen.contains("KiB") || screen.contains("MiB"));
    terminal.press(&["w"]);
    terminal.wait_for("1000 asked for");
    terminal.press(&["Escape"]);
    // A key that arrives together with Escape counts as one with Alt.
    terminal.wait_until("the explanation is closed", |screen| !screen.contains("1000 asked for"));
    terminal.press(&["/", "j", "o", "b", "Enter"]);
    terminal.press(&["c", "3", "Enter"]);
    terminal.wait_for("3/3");
    terminal.press(&["l"]);
    terminal.wait_for("working");
    terminal.press(&["q"]);
    terminal.press(&["Enter"]);
    terminal.wait_for("job.3");
    terminal.press(&["e"]);
    terminal.wait_for("#");
    terminal.press(&["echo result-$((6*7))", "Enter"]);
    terminal.wait_for("result-42");
    terminal.press(&["exit", "Enter"]);
    terminal.wait_for("job.3");
    terminal.press(&["1"]);
    terminal.wait_for("leader");
    terminal.press(&["q"]);
    eventually(10, "it ends", || {
        let output = Command::new("tmux").args(["-L", lab.name(), "has-session"]).output().unwrap();
        if output.status.success() { Err("the session exists".to_owned()) } else { Ok(()) }
    });
}
