//! The command, environment and user of a container, merged from the client's configuration and the image's.

use container::Signal;
use engine_json::container::Config;
use engine_json::{EmptyObject, Healthcheck};
use image::ImageConfig;

use crate::{Error, health};

/// Merges the client's configuration with the image's, which supplies everything that the client did not set.
pub fn merge_image_config(mut config: Config, image: &ImageConfig) -> Result<Config, Error> {
    let or_image = |own: String, image: &String| if own.is_empty() { image.clone() } else { own };
    config.user = or_image(config.user, &image.user);
    config.working_dir = or_image(config.working_dir, &image.working_dir);
    config.stop_signal = or_image(config.stop_signal, &image.stop_signal);
    if config.shell.is_empty() {
        config.shell.clone_from(&image.shell);
    }
    // An entrypoint from the client also discards the image's command; an empty list of the client's does not.
    if config.entrypoint.as_ref().is_none_or(Vec::is_empty) {
        if config.cmd.as_ref().is_none_or(Vec::is_empty) {
            config.cmd.clone_from(&image.cmd);
        }
        if config.entrypoint.is_none() {
            config.entrypoint.clone_from(&image.entrypoint);
        }
    }
    if config.entrypoint.as_deref() == Some(&[String::new()]) {
        config.entrypoint = None;
    }
    if args(&config).is_empty() {
        return Err(Error::invalid("no command specified"));
    }
    for entry in &image.env {
        if !config.env.iter().any(|own| key(own) == key(entry)) {
            config.env.push(entry.clone());
        }
    }
    for (key, value) in &image.labels {
        config.labels.entry(key.clone()).or_insert_with(|| value.clone());
    }
    config.exposed_ports.extend(image.exposed_ports.iter().map(|port| (port.clone(), EmptyObject {})));
    config.volumes.extend(image.volumes.iter().map(|path| (path.clone(), EmptyObject {})));
    let image_check = image.healthcheck.as_ref().map(healthcheck);
    config.healthcheck = health::merge(config.healthcheck.as_ref(), image_check.as_ref());
    Ok(config)
}

fn healthcheck(check: &image::Healthcheck) -> Healthcheck {
    let image::Healthcheck { test, interval, timeout, start_period, start_interval, retries } = check.clone();
    Healthcheck { test, interval, timeout, start_period, start_interval, retries }
}

fn key(entry: &str) -> &str {
    entry.split_once('=').map_or(entry, |(key, _)| key)
}

/// Returns the executable and its arguments.
pub fn args(config: &Config) -> Vec<String> {
    config.entrypoint.iter().flatten().chain(config.cmd.iter().flatten()).cloned().collect()
}

/// Returns the command line as shown in lists.
pub fn command_line(config: &Config) -> String {
    let args = args(config);
    let quoted = args
        .iter()
        .enumerate()
        .map(|(index, arg)| if index > 0 && arg.contains(' ') { format!("'{arg}'") } else { arg.clone() });
    quoted.collect::<Vec<_>>().join(" ")
}

/// Returns the environment: the last of several values wins, and a key without a value removes the variable.
pub(super) fn env(config: &Config) -> Vec<String> {
    let terminal = config.tty.then(|| "TERM=xterm".to_owned());
    let mut env: Vec<String> = Vec::new();
    for entry in terminal.iter().chain(&config.env) {
        let position = env.iter().position(|other| key(other) == key(entry));
        match (position, entry.contains('=')) {
            (Some(index), true) => env[index].clone_from(entry),
            (Some(index), false) => drop(env.remove(index)),
            (None, true) => env.push(entry.clone()),
            (None, false) => {}
        }
    }
    env
}

/// Returns the stop signal, or `None` if the configuration has none.
pub(super) fn stop_signal(config: &Config) -> Result<Option<Signal>, Error> {
    let text = Some(&config.stop_signal).filter(|text| !text.is_empty());
    let signal = text.map(|text| text.parse::<Signal>()).transpose();
    signal.map_err(|error| Error::invalid(error.to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words(text: Option<&str>) -> Option<Vec<String>> {
        text.map(|text| {
            text.split(' ').filter(|word| *word != "-").map(|word| word.replace('\'', "")).collect()
        })
    }

    #[test]
    fn command_is_merged_as_in_docker() {
        // The client's entrypoint and command, the image's entrypoint and command; `-` is an empty list, `'` an empty
        // string.
        for (entrypoint, cmd, image_command, expected) in [
            (None, None, (Some("e"), Some("c d")), Some("e c d")),
            (None, Some("x"), (Some("e"), Some("c")), Some("e x")),
            (Some("p"), None, (Some("e"), Some("c")), Some("p")),
            (Some("p"), Some("x y"), (Some("e"), Some("c")), Some("p x y")),
            (Some("'"), Some("x"), (Some("e"), Some("c")), Some("x")),
            (Some("'"), None, (Some("e"), Some("c")), None),
            (None, Some("-"), (None, Some("c")), Some("c")),
            (Some("-"), None, (Some("e"), Some("c")), Some("c")),
            (None, None, (None, None), None),
        ] {
            let config = Config { entrypoint: words(entrypoint), cmd: words(cmd), ..Config::default() };
            let image = ImageConfig {
                entrypoint: words(image_command.0),
                cmd: words(image_command.1),
                ..ImageConfig::default()
            };

            let merged = merge_image_config(config, &image).map(|config| args(&config).join(" "));

            match expected {
                Some(expected) => assert_eq!(merged.as_deref(), Ok(expected), "{entrypoint:?} {cmd:?}"),
                None => assert_eq!(merged.unwrap_err().message(), "no command specified"),
            }
        }
    }

    #[test]
    fn unset_fields_are_inherited_from_the_image() {
        let list = |items: &[&str]| items.iter().map(|item| (*item).to_owned()).collect::<Vec<_>>();
        let config = Config {
            cmd: Some(list(&["x"])),
            env: list(&["A=own", "GONE"]),
            user: "me".into(),
            labels: [("l".to_owned(), "own".to_owned())].into(),
            ..Config::default()
        };
        let image = ImageConfig {
            env: list(&["A=image", "B=image", "GONE=image"]),
            user: "other".into(),
            working_dir: "/srv".into(),
            labels: [("l".to_owned(), "image".to_owned()), ("m".to_owned(), "image".to_owned())].into(),
            exposed_ports: list(&["80/tcp"]),
            volumes: list(&["/data"]),
            ..ImageConfig::default()
        };

        let merged = merge_image_config(config, &image).unwrap();

        assert_eq!((merged.user.as_str(), merged.working_dir.as_str()), ("me", "/srv"));
        assert_eq!((merged.labels["l"].as_str(), merged.labels["m"].as_str()), ("own", "image"));
        assert_eq!(env(&merged), ["A=own", "B=image"]);
        assert!(merged.exposed_ports.contains_key("80/tcp") && merged.volumes.contains_key("/data"));
    }

    #[test]
    fn term_is_set_for_terminals_unless_configured() {
        let env_of = |entries: &[&str]| {
            let entries = entries.iter().map(|entry| (*entry).to_owned()).collect();
            env(&Config { tty: true, env: entries, ..Config::default() })
        };

        assert_eq!(env_of(&["A=1", "A=2"]), ["TERM=xterm", "A=2"]);
        assert_eq!(env_of(&["TERM=dumb"]), ["TERM=dumb"]);
        assert!(env_of(&["TERM"]).is_empty());
    }

    #[test]
    fn arguments_with_spaces_are_quoted() {
        let cmd = Some(["sh", "-c", "echo hello", "x"].map(str::to_owned).to_vec());

        assert_eq!(command_line(&Config { cmd, ..Config::default() }), "sh -c 'echo hello' x");
    }
}
