//! The command line in scripts and in interactive shells.

use std::fs;
use std::process::Command;

use serde_json::Value;

use crate::support::{CommandOutput, Lab, Terminal, drover};

const COMPOSE_FILE: &str = "services: {web: {image: drover/whoami}}";

/// Starts a host with an object of each kind.
fn start(name: &str) -> Lab {
    let lab = Lab::start(name, 1, 0);
    let script = format!(
        "set -e
        echo '{COMPOSE_FILE}' | drover stack deploy --detach -c - shop
        drover service update --detach --label-add drover.route=http://shop.test shop_web
        echo x | drover secret create token -
        echo x | drover config create settings -
        drover volume create data
        drover tag drover/whoami app:stable
        drover create --name hello app:stable
        drover user create --role view --output {0}/monitor monitor
        drover user create --role admin --output {0}/operator operator",
        lab.host_dir("m1").display()
    );
    lab.sh("m1", &script).success();
    lab
}

#[test]
fn lists_are_printed_as_json_and_with_templates() {
    let lab = start("lists");
    let assert_json = |command: &str, output: CommandOutput| {
        let text = output.success();
        let is_object = |line| serde_json::from_str::<Value>(line).is_ok_and(|value| value.is_object());
        assert!(!text.is_empty() && text.lines().all(is_object), "{command}: {text}");
    };

    let kinds = "user route stack service node network volume secret config image";
    let others = [
        "audit",
        "ps --all",
        "stack history shop",
        "service history shop_web",
        "network doctor",
        "stack plan -c - shop",
    ];
    for command in kinds.split(' ').map(|kind| format!("{kind} ls")).chain(others.map(String::from)) {
        assert_json(
            &command,
            lab.sh("m1", &format!("echo '{COMPOSE_FILE}' | drover {command} --format json")),
        );
    }
    assert_json("lab ps", lab.run_lab("ps", &["--format", "json"]));
    assert_eq!(lab.drover("m1", "user ls -q -f role=admin").success().trim(), "operator");
    assert_eq!(lab.drover("m1", "user ls -f name=mon --format {{.Role}}").success().trim(), "view");
    lab.drover("m1", "user ls -f role=root").fails_with(&["view, deploy and admin"]);
    let audit = lab.sh("m1", "drover audit --format 'table {{.User}}'").success();
    assert!(audit.starts_with("USER\nroot\n"), "{audit}");
}

#[test]
fn names_are_completed_in_each_shell() {
    let lab = start("completion");
    let home = tempfile::tempdir().unwrap();
    fs::write(home.path().join("shop.yaml"), "").unwrap();
    let host = format!("-H unix://{}", lab.socket("m1").display());

    for (name, command, setup) in [
        ("bash", "bash --norc", "source <(drover completion bash)"),
        ("zsh", "zsh -f", "bindkey -e; autoload compinit; compinit -uD; source <(drover completion zsh)"),
        ("fish", "fish --no-config", "drover completion fish | source"),
    ] {
        let terminal =
            Terminal::start(&lab, name, &format!("cd {} && HOME=$PWD {command}", home.path().display()));
        terminal.press(&[setup, "; printf 'load%s\\n' ed", "Enter"]);
        terminal.wait_for("loaded");
        for (typed, expected) in [
            ("service logs sho", "service logs shop_web X"),
            ("service scale sho", "service scale shop_web=X"),
            ("run --network=sho", "run --network=shop_default X"),
            ("rmi app:s", "rmi app:stable X"),
            ("stack deploy -c sho", "stack deploy -c shop.yaml X"),
            ("service rollb", "service rollback X"),
            (&format!("{host} secret rm t"), "secret rm token X"),
        ] {
            terminal.press(&["C-u", &format!("drover {typed}"), "Tab", "X"]);
            let without_spaces = |text: &str| text.replace([' ', '\n'], "");
            // Shells differ in how they wrap a line.
            terminal.wait_until(&format!("{name} shows {expected}"), |screen| {
                screen.contains(expected)
                    || (typed.starts_with("-H") && without_spaces(screen).contains(&without_spaces(expected)))
            });
        }
    }
    for (line, expected) in [
        ("stack rm ", "shop"),
        ("node update --availability drain ", "m1"),
        ("node update --availability d", "drain"),
        ("service update --force shop_web --secret-add ", "token"),
        ("service rm other ", "shop_web"),
        ("service ls --form", "--format"),
        ("config inspect ", "settings"),
        ("user remove m", "monitor"),
        ("volume move ", "data"),
        ("volume move data ", "m1"),
        ("volume move data m1 ", ""),
        ("exec -it -u root he", "hello"),
        ("run -d ap", "app:stable"),
        ("run app:stable ap", "files"),
        ("run app:stable --na", "files"),
        ("secret create ", "files"),
        (&format!("{host}.absent service logs "), ""),
    ] {
        let output =
            CommandOutput::run(lab.command_on("m1", &["drover", "__complete", "--"]).args(line.split(' ')));
        let candidates = output.into_result().unwrap_or_else(|_| "files".to_owned());
        assert_eq!(candidates.trim().split('\t').next(), Some(expected), "{line}");
    }
}

#[test]
fn unknown_command_refers_to_the_subcommand_of_that_name() {
    for (word, tip) in [
        ("plan", "drover stack plan"),
        ("doctor", "drover network doctor"),
        ("unlock-key", "drover swarm unlock-key"),
    ] {
        CommandOutput::run(Command::new(drover()).arg(word)).fails_with(&[tip]);
    }
}
