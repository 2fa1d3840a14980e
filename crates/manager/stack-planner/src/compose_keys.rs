//! Refusals in the terms of a compose file. Managers word them for `service create`, with its flags.

use label::{ACCEPT_RISKS, CATALOGUE};

/// The flags that set no label, and their keys.
const KEYS: [(&str, &str); 4] = [
    ("--endpoint-mode", "deploy.endpoint_mode"),
    ("--mode", "deploy.mode"),
    ("--reserve-cpu", "deploy.resources.reservations.cpus"),
    ("--reserve-memory", "deploy.resources.reservations.memory"),
];

/// Replaces the flags in a message by their keys, unless it quotes a command.
pub(crate) fn replace_flags(message: &str) -> String {
    if message.contains("`drover ") {
        return message.to_owned();
    }
    let words = message.split(' ').map(|word| {
        let flag = word.trim_end_matches([',', ';', ':']);
        key_of(flag).map_or_else(|| word.to_owned(), |key| word.replace(flag, &key))
    });
    Vec::from_iter(words).join(" ")
}

fn key_of(flag: &str) -> Option<String> {
    if let Some((_, key)) = KEYS.into_iter().find(|(name, _)| *name == flag) {
        return Some(key.to_owned());
    }
    // `stack deploy` has the flag for risks too.
    let mut labels = CATALOGUE.iter().filter(|it| it.flag == Some(flag) && it.name != ACCEPT_RISKS.name);
    let key = labels.find_map(|it| it.compose_key)?;
    let parent = ["deploy.update_config.", "deploy."].into_iter().find(|parent| key.starts_with(parent))?;
    Some(key.replacen(parent, &format!("{parent}x-drover-"), 1))
}
