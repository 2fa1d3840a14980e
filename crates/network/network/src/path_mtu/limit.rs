//! What is known about the MTU of one path. Pure.

/// The smallest path MTU to which overlays adapt. Real links carry the 1,280 bytes of IPv6; much less is a fault of one
/// path, which must not slow down all others.
pub const PATH_MTU_MIN: u32 = 1200;

/// WireGuard pads packets, so that a measurement through it may be lower by so much.
const PADDING_BYTES_MAX: u32 = 15;

/// The limits of a path below the MTU of the own link, as sizes of packets between the hosts.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct PathLimit {
    /// As last measured between the hosts.
    pub outer: Option<u32>,
    /// A lower one that only probes inside an overlay have met. It stays: once overlays have adapted, no probe is large
    /// enough to meet it again.
    inner: Option<u32>,
}

impl PathLimit {
    /// Records the size that has passed between the hosts, of at most `link_mtu`.
    pub fn record_outer(&mut self, passed: u32, link_mtu: u32) {
        self.outer = (passed < link_mtu).then_some(passed);
        self.inner.take_if(|inner| passed < link_mtu && passed <= *inner + PADDING_BYTES_MAX);
    }

    /// Records the size that has passed inside an overlay, of at most `probed`.
    pub fn record_inner(&mut self, passed: u32, probed: u32) {
        self.inner = if passed < probed { Some(passed) } else { self.inner.filter(|inner| passed <= *inner) };
    }

    pub fn mtu(self) -> Option<u32> {
        self.outer.into_iter().chain(self.inner).min()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limit_that_only_overlays_meet_stays_until_a_larger_packet_passes() {
        let mut limit = PathLimit::default();
        limit.record_inner(1380, 1500);

        limit.record_outer(1500, 1500);
        limit.record_inner(1380, 1380);
        assert_eq!(limit.mtu(), Some(1380));

        limit.record_inner(1500, 1500);
        assert_eq!(limit.mtu(), None);
    }

    #[test]
    fn limit_between_the_hosts_ends_with_its_cause() {
        let mut limit = PathLimit::default();
        limit.record_inner(1372, 1500);

        limit.record_outer(1380, 1500);
        assert_eq!(limit.mtu(), Some(1380));

        limit.record_outer(1500, 1500);
        assert_eq!(limit.mtu(), None);
    }
}
