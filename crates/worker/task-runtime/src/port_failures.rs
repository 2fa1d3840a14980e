//! The published ports on which this node cannot listen.

use dataplane::ListenFailure;
use ingress::Transport;
use model::{PortFailure, Protocol, Timestamp};

/// Converts the failures that the data plane reports now. Those that were known keep their time.
pub fn update(known: &[PortFailure], reported: Vec<ListenFailure>, now: Timestamp) -> Vec<PortFailure> {
    let convert = |ListenFailure { port, transport, error }| {
        let protocol = match transport {
            Transport::Tcp => Protocol::Tcp,
            Transport::Udp => Protocol::Udp,
        };
        let position = known.binary_search_by_key(&(port, protocol), key);
        PortFailure { port, protocol, error, since: position.map_or(now, |position| known[position].since) }
    };
    let mut failures: Vec<PortFailure> = reported.into_iter().map(convert).collect();
    failures.sort_by_key(key);
    failures
}

fn key(failure: &PortFailure) -> (u16, Protocol) {
    (failure.port, failure.protocol)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failure_keeps_the_time_at_which_it_began() {
        let failure = |port, transport| ListenFailure { port, transport, error: "in use".into() };
        let known = update(&[], vec![failure(90, Transport::Tcp), failure(80, Transport::Tcp)], Timestamp(1));

        let later =
            update(&known, vec![failure(80, Transport::Udp), failure(80, Transport::Tcp)], Timestamp(2));

        let times: Vec<_> = later.iter().map(|failure| (key(failure), failure.since.0)).collect();
        assert_eq!(times, [((80, Protocol::Tcp), 1), ((80, Protocol::Udp), 2)]);
    }
}
