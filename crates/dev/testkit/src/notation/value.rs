//! Values in the words of the notation.

use std::time::Duration;

use model::{EndCause, GenericResource, PortSpec, Protocol, PublishMode, Subnet, TaskState};

pub(super) fn gpu(text: &str) -> GenericResource {
    match text.parse() {
        Ok(value) => GenericResource::Discrete { kind: "gpu".into(), value },
        Err(_) => GenericResource::Named { kind: "gpu".into(), value: text.into() },
    }
}

pub(super) fn seconds(text: &str) -> Duration {
    let count = text.strip_suffix('s').unwrap_or_else(|| panic!("seconds: {text}"));
    Duration::from_secs_f64(count.parse().expect(count))
}

pub(super) fn nano_cpus(text: &str) -> u64 {
    (text.parse::<f64>().expect(text) * 1e9) as u64
}

pub(super) fn bytes(text: &str) -> u64 {
    match (text.strip_suffix("gb"), text.strip_suffix("mb")) {
        (Some(count), _) => number::<u64>(count) << 30,
        (None, Some(count)) => number::<u64>(count) << 20,
        (None, None) => number(text),
    }
}

pub(super) fn port(text: &str, mode: PublishMode) -> PortSpec {
    let (text, protocol) = match text.split_once('/') {
        Some((text, "udp")) => (text, Protocol::Udp),
        Some((text, "tcp")) => (text, Protocol::Tcp),
        Some((text, "sctp")) => (text, Protocol::Sctp),
        Some(_) => panic!("port: {text}"),
        None => (text, Protocol::Tcp),
    };
    // `8080:80@127.0.0.1` has a host address.
    let (text, address) = text.split_once('@').map_or((text, None), |(text, address)| (text, Some(address)));
    let host_ips = address.iter().map(|address| address.parse().expect(address)).collect();
    let (published, target) = text.split_once(':').unwrap_or(("0", text));
    PortSpec {
        name: String::new(),
        protocol,
        target: number(target),
        published: number(published),
        mode,
        host_ips,
    }
}

pub(super) fn subnet(text: &str) -> Subnet {
    text.parse().expect(text)
}

pub(super) fn number<T: std::str::FromStr>(text: &str) -> T {
    text.parse().unwrap_or_else(|_| panic!("not a number: {text}"))
}

pub(super) fn split_pair(word: &str) -> (&str, &str) {
    word.split_once('=').unwrap_or((word, ""))
}

pub(crate) fn end_cause(name: &str) -> EndCause {
    EndCause::ALL.into_iter().find(|cause| cause.as_str() == name).expect(name)
}

pub(crate) fn state_of(word: &str) -> TaskState {
    TaskState::ALL.into_iter().find(|state| state.as_str() == word).unwrap_or_else(|| panic!("state: {word}"))
}
