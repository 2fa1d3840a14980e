//! The names of labels, some of which contain a port or the name of a route.

use std::ops::Bound;

use crate::{BACKUP_OPTIONS, CATALOGUE, Label, Labels, OPTION_SET, ROUTE};

pub(crate) const PREFIX: &str = "drover.";
const PORT_PREFIX: &str = "drover.port.";
const OPTION_SET_PREFIX: &str = "drover.options.";
const ACME_PREFIX: &str = "drover.acme.";
const VOLUME_BACKUP_PREFIX: &str = "drover.backups.";
/// The start of the labels with further URLs: `drover.routes.NAME` can stand wherever `drover.route` does.
pub const NAMED_ROUTE_PREFIX: &str = "drover.routes.";

/// The options of one feature. Unknown ones are refused, since a misspelled option may be one that restricts access.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Group {
    Port,
    Route,
    Acme,
}

impl Group {
    /// Returns the group of which a label is an option, known or not.
    pub fn of(name: &str) -> Option<Self> {
        match split_route(name) {
            Some((_, option)) => option.map(|_| Self::Route),
            None if name.starts_with(PORT_PREFIX) => Some(Self::Port),
            None => name.starts_with(ACME_PREFIX).then_some(Self::Acme),
        }
    }

    pub fn options(self) -> impl Iterator<Item = &'static Label> {
        CATALOGUE.iter().filter(move |label| Self::of(label.name) == Some(self))
    }

    pub fn find(self, option: &str) -> Option<&'static Label> {
        self.options().find(|label| label.option() == option)
    }

    /// Returns the names of the options, for messages.
    pub fn option_list(self) -> String {
        self.options().map(Label::option).collect::<Vec<_>>().join(", ")
    }
}

impl Label {
    /// Returns the last part of the name, which is that of an option within its [`Group`].
    pub fn option(&self) -> &'static str {
        self.name.rsplit_once('.').map_or(self.name, |(_, option)| option)
    }

    /// Returns the name of a backup option for one volume.
    pub fn for_volume(&self, volume: &str) -> String {
        format!("{VOLUME_BACKUP_PREFIX}{volume}.{}", self.option())
    }

    /// Returns the name of the label for a port of the containers.
    pub fn for_port(&self, target: u16) -> String {
        self.name.replace("PORT", &target.to_string())
    }
}

/// Returns the entry of the catalogue for the name of a label.
pub fn find(name: &str) -> Option<&'static Label> {
    if let Some((_, option)) = split_route(name) {
        return option.map_or(Some(&ROUTE), |option| Group::Route.find(option));
    }
    if name.starts_with(PORT_PREFIX) {
        let (target, option) = split_port(name)?;
        return Group::Port.find(option).filter(|label| label.for_port(target) == name);
    }
    if let Some((_, label)) = split_backup(name) {
        return Some(label);
    }
    if split_option_set(name).is_some() {
        return Some(&OPTION_SET);
    }
    CATALOGUE.iter().find(|label| label.name == name)
}

/// Returns the names and texts of all `drover.*` labels, known or not.
pub fn reserved(labels: &Labels) -> impl Iterator<Item = (&str, &str)> {
    labels
        .range::<str, _>((Bound::Included(PREFIX), Bound::Unbounded))
        .map(|(name, text)| (name.as_str(), text.as_str()))
        .take_while(|(name, _)| name.starts_with(PREFIX))
}

/// Returns the option set and the option in the name of a label.
pub fn split_option_set(name: &str) -> Option<(&str, &str)> {
    name.strip_prefix(OPTION_SET_PREFIX)?.split_once('.')
}

/// Returns the name of the label with an option of a set.
pub fn of_option_set(set: &str, option: &str) -> String {
    format!("{OPTION_SET_PREFIX}{set}.{option}")
}

/// Returns the volume in the name of a backup option, if it is for only one, and its entry of the catalogue.
pub fn split_backup(name: &str) -> Option<(Option<&str>, &'static Label)> {
    let mut labels = BACKUP_OPTIONS.into_iter();
    match name.strip_prefix(VOLUME_BACKUP_PREFIX).and_then(|rest| rest.rsplit_once('.')) {
        Some((volume, option)) => Some((Some(volume), labels.find(|label| label.option() == option)?)),
        None => Some((None, labels.find(|label| label.name == name)?)),
    }
}

/// Returns the port and the option in the name of a label.
pub fn split_port(name: &str) -> Option<(u16, &str)> {
    let (target, option) = name.strip_prefix(PORT_PREFIX)?.split_once('.')?;
    Some((target.parse().ok()?, option))
}

/// Returns the label with the URLs to which a label belongs, and the name of its option if it is one.
pub fn split_route(name: &str) -> Option<(&str, Option<&str>)> {
    let end = match name.strip_prefix(NAMED_ROUTE_PREFIX) {
        Some(rest) => NAMED_ROUTE_PREFIX.len() + rest.find('.').unwrap_or(rest.len()),
        None => name.starts_with(ROUTE.name).then_some(ROUTE.name.len())?,
    };
    match name.split_at(end) {
        (urls, "") => Some((urls, None)),
        (urls, rest) => Some((urls, Some(rest.strip_prefix('.')?))),
    }
}
