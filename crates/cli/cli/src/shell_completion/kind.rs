//! The kinds of objects that an argument names. Pure.

use clap::Arg;

/// A kind of object.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    Stack,
    Service,
    Node,
    Network,
    Volume,
    Secret,
    Config,
    User,
    Image,
    Container,
}

pub(crate) fn value_name(argument: &Arg) -> &str {
    argument.get_value_names().and_then(<[_]>::first).map_or("", |name| name.as_str())
}

/// Returns the kinds of objects that an argument of the command at `path` accepts.
pub(crate) fn kinds(path: &[&str], argument: &Arg) -> &'static [Kind] {
    match (path, value_name(argument)) {
        (["lab" | "daemon" | "teardown", ..], _) => &[],
        (["network" | "volume" | "secret" | "config", "create"], _) if argument.is_positional() => &[],
        ([.., "build"], "SECRET") => &[],
        (["secret", _], "NAME") | (_, "SECRET") => &[Kind::Secret],
        (["config", _], "NAME") | (_, "CONFIG") => &[Kind::Config],
        (["user", _], "USER") => &[Kind::User],
        (["volume", _], "VOLUME") => &[Kind::Volume],
        (["inspect"], "NAME") => {
            &[Kind::Container, Kind::Image, Kind::Network, Kind::Volume, Kind::Service, Kind::Node]
        }
        (["port-forward"], "TARGET") | ([.., "exec" | "logs"], "CONTAINER") => {
            &[Kind::Container, Kind::Service]
        }
        ([.., "tag"], "SOURCE" | "TARGET") | (_, "IMAGE" | "REPOSITORY[:TAG]") => &[Kind::Image],
        (_, "SERVICE" | "SERVICE|TASK" | "SERVICE=REPLICAS") => &[Kind::Service],
        (_, "STACK") => &[Kind::Stack],
        (_, "NODE") => &[Kind::Node],
        (_, "NETWORK") => &[Kind::Network],
        (_, "CONTAINER") => &[Kind::Container],
        _ => &[],
    }
}
