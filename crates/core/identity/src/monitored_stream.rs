//! A connection that measures its round-trip time, and fails when its peer is silent.
//!
//! HTTP/2 sends the keep-alive pings. Its own timeout is fixed before the connection exists, and cannot follow the latency.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use timing::SessionTiming;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Instant, Sleep};
use tokio_rustls::TlsStream;

use crate::latency::{self, Latency};
use crate::peer::Peer;
use crate::ping_coalescer::PingCoalescer;
use crate::tcp::Stream;

/// The timeout of HTTP/2 itself, for a peer that sends data but answers no ping.
pub(crate) const KEEP_ALIVE_TIMEOUT_MAX: Duration = Duration::from_secs(15);

/// How one end of a connection monitors the other. Each end sends its own pings, so the two need not agree.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct KeepAlive {
    /// The silence after which HTTP/2 sends a ping.
    pub interval: Duration,
    /// The time for the answer to a ping in a LAN.
    timeout: Duration,
    /// The minimum time between measurements of the round-trip time, each of which is a system call.
    sample_interval: Duration,
    /// The longest time for which a ping waits for other data in a large cluster.
    ping_delay_max: Duration,
}

impl KeepAlive {
    pub const CLIENT: Self = Self {
        interval: SessionTiming::PING_INTERVAL,
        timeout: SessionTiming::PING_TIMEOUT,
        sample_interval: Duration::from_millis(200),
        ping_delay_max: Duration::ZERO,
    };
    /// The interval and the delay together exceed the heartbeat period of the largest clusters.
    pub const SESSION: Self = Self { ping_delay_max: SessionTiming::PING_DELAY_MAX, ..Self::CLIENT };
    pub const SERVER: Self = Self { timeout: Duration::from_secs(3), ..Self::CLIENT };
    /// For connections whose sessions detect failures themselves.
    pub const LONG: Self = Self {
        interval: Duration::from_secs(30),
        timeout: KEEP_ALIVE_TIMEOUT_MAX,
        sample_interval: Duration::from_secs(5),
        ping_delay_max: Duration::ZERO,
    };
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum KeepAliveState {
    Idle,
    AwaitingAnswer,
    /// The answer is overdue, but the peer's host has received the ping.
    AwaitingBusyPeer,
}

pub(crate) struct MonitoredStream {
    /// Boxed, because the futures of HTTP/2 reserve room for several copies of their stream.
    stream: Box<TlsStream<Box<dyn Stream>>>,
    peer: Option<Peer>,
    latency: Latency,
    keep_alive: KeepAlive,
    filter: OutlierFilter,
    next_sample_at: Instant,
    received_at: Instant,
    state: KeepAliveState,
    pings: PingCoalescer,
    timer: Pin<Box<Sleep>>,
}

impl MonitoredStream {
    /// Wraps a connection after its TLS handshake. `first_round_trip` is the measurement from before the handshake.
    pub fn new(
        stream: TlsStream<Box<dyn Stream>>,
        peer: Option<Peer>,
        first_round_trip: Duration,
        latency: Latency,
        keep_alive: KeepAlive,
    ) -> Self {
        let now = Instant::now();
        let mut monitored = Self {
            peer,
            stream: Box::new(stream),
            latency,
            keep_alive,
            filter: OutlierFilter { last: first_round_trip, is_decaying: false },
            next_sample_at: now,
            received_at: now,
            state: KeepAliveState::Idle,
            pings: PingCoalescer::default(),
            timer: Box::pin(tokio::time::sleep(keep_alive.interval)),
        };
        monitored.sample();
        monitored
    }

    /// Measures, records and returns the round-trip time.
    fn sample(&mut self) -> Duration {
        let round_trip = self.filter.apply(self.stream.get_ref().0.round_trip());
        if let Some(peer) = &self.peer {
            self.latency.record(&peer.node_id, peer.role, round_trip);
        }
        latency::effective(round_trip)
    }

    /// Completes when a ping has not been answered in time.
    fn poll_silence(&mut self, context: &mut Context<'_>) -> Poll<()> {
        loop {
            ready!(self.timer.as_mut().poll(context));
            let (now, ping_at) = (Instant::now(), self.received_at + self.keep_alive.interval);
            let queueing_delay = self.latency.queueing_delay();
            let deadline = match self.state {
                KeepAliveState::Idle if now < ping_at => ping_at,
                KeepAliveState::Idle => {
                    self.state = KeepAliveState::AwaitingAnswer;
                    let of_peer = self.peer.as_ref().map(|peer| self.latency.to_node(&peer.node_id));
                    let round_trip = self.sample().max(of_peer.unwrap_or_default());
                    // Counted from now: if this process was suspended, it has not sent the ping before.
                    now + self.ping_delay() + self.keep_alive.timeout + round_trip * timing::STALL_ROUND_TRIPS
                }
                KeepAliveState::AwaitingAnswer
                    if !queueing_delay.is_zero() && !self.stream.get_ref().0.is_unreachable() =>
                {
                    self.state = KeepAliveState::AwaitingBusyPeer;
                    now + queueing_delay
                }
                KeepAliveState::AwaitingAnswer | KeepAliveState::AwaitingBusyPeer => return Poll::Ready(()),
            };
            self.timer.as_mut().reset(deadline);
        }
    }

    fn ping_delay(&self) -> Duration {
        self.latency.queueing_delay().min(self.keep_alive.ping_delay_max)
    }

    fn record_receipt(&mut self) {
        let now = Instant::now();
        self.received_at = now;
        if std::mem::replace(&mut self.state, KeepAliveState::Idle) != KeepAliveState::Idle {
            self.timer.as_mut().reset(now + self.keep_alive.interval);
        }
        if now >= self.next_sample_at {
            self.next_sample_at = now + self.keep_alive.sample_interval;
            self.sample();
        }
    }
}

/// Ignores what one slow segment, such as a SYN that waited for ARP, leaves in the smoothed round-trip time of a LAN. That
/// falls by an eighth with each further segment (RFC 6298).
struct OutlierFilter {
    last: Duration,
    is_decaying: bool,
}

impl OutlierFilter {
    fn apply(&mut self, smoothed: Duration) -> Duration {
        if smoothed != self.last {
            self.is_decaying = smoothed < self.last * 12 / 13;
            self.last = smoothed;
        }
        if self.is_decaying { Duration::ZERO } else { smoothed }
    }
}

impl AsyncRead for MonitoredStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if let Poll::Ready(result) = Pin::new(&mut self.stream).poll_read(cx, buf) {
            self.record_receipt();
            return Poll::Ready(result);
        }
        self.poll_silence(cx).map(|()| Err(io::Error::new(io::ErrorKind::TimedOut, "keep-alive timed out")))
    }
}

impl AsyncWrite for MonitoredStream {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(cx, &[IoSlice::new(buf)])
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let delay = self.ping_delay();
        let Self { stream, pings, .. } = &mut *self;
        if let Some(first) = parts.first()
            && pings.hold(stream, first, delay)
        {
            return Poll::Ready(Ok(first.len()));
        }
        Pin::new(stream).poll_write_vectored(cx, parts)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.pings.is_holding(cx) {
            return Poll::Ready(Ok(()));
        }
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slow_first_segment_is_ignored_and_jitter_is_not() {
        let filtered = |first, later: [u64; 4]| {
            let mut filter = OutlierFilter { last: Duration::from_millis(first), is_decaying: false };
            later.map(|smoothed| filter.apply(Duration::from_millis(smoothed)).as_millis())
        };

        assert_eq!(filtered(1000, [875, 875, 770, 590]), [0; 4]);
        assert_eq!(filtered(600, [600, 620, 590, 605]), [600, 620, 590, 605]);
    }
}
