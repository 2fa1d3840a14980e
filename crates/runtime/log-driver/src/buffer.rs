//! The bounded queue between the thread that reads a container's lines and the one that sends them.

use std::collections::VecDeque;
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use crate::Mode;
use crate::driver::DeliveryOptions;
use crate::message::Message;

/// The messages that wait for the collector.
pub(crate) struct Buffer {
    mode: Mode,
    bytes_max: usize,
    messages_max: usize,
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Default)]
struct State {
    messages: VecDeque<Message>,
    bytes: usize,
    /// The number of dropped messages that have not been reported.
    dropped: usize,
    /// A message has been taken, and its delivery has not ended.
    is_sending: bool,
    is_collector_down: bool,
    is_closed: bool,
}

/// The result of [`Buffer::pop`].
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Next {
    Message(Message),
    TimedOut,
    Closed,
}

impl Buffer {
    pub(crate) fn new(delivery: &DeliveryOptions) -> Buffer {
        let (bytes_max, messages_max) = (delivery.buffer_bytes, delivery.buffer_messages);
        Buffer {
            mode: delivery.mode,
            bytes_max,
            messages_max,
            state: Mutex::default(),
            changed: Condvar::new(),
        }
    }

    /// Adds a message. If the buffer is full, it waits for a slow collector in blocking mode, and otherwise drops the
    /// oldest messages.
    pub(crate) fn push(&self, message: Message) {
        let is_full = |state: &State| {
            let is_above_limit = state.bytes + size_bytes(&message) > self.bytes_max
                || state.messages.len() >= self.messages_max;
            is_above_limit && !state.messages.is_empty()
        };
        let must_wait =
            |state: &mut State| self.mode == Mode::Blocking && !state.is_collector_down && is_full(state);
        let mut state =
            self.changed.wait_while(self.lock(), must_wait).unwrap_or_else(PoisonError::into_inner);
        while is_full(&state) {
            state.pop();
            state.dropped += 1;
        }
        state.bytes += size_bytes(&message);
        state.messages.push_back(message);
        self.changed.notify_all();
    }

    /// Takes the oldest message, which ends the delivery of the previous one.
    pub(crate) fn pop(&self, timeout: Duration) -> Next {
        let mut state = self.lock();
        state.is_sending = false;
        let is_idle = |state: &mut State| state.messages.is_empty() && !state.is_closed;
        (state, _) =
            self.changed.wait_timeout_while(state, timeout, is_idle).unwrap_or_else(PoisonError::into_inner);
        let message = state.pop();
        state.is_sending = message.is_some();
        self.changed.notify_all();
        message.map_or(if state.is_closed { Next::Closed } else { Next::TimedOut }, Next::Message)
    }

    pub(crate) fn set_collector_down(&self, is_down: bool) {
        if std::mem::replace(&mut self.lock().is_collector_down, is_down) != is_down {
            self.changed.notify_all();
        }
    }

    /// Waits before a retry; returns `false` without waiting if the buffer is closed, so that there is none.
    pub(crate) fn wait_for_retry(&self, pause: Duration) -> bool {
        let state = self.lock();
        let is_open = !state.is_closed;
        drop(self.changed.wait_timeout_while(state, pause, |state| !state.is_closed));
        is_open
    }

    /// Marks the end of the log.
    pub(crate) fn close(&self) {
        self.lock().is_closed = true;
        self.changed.notify_all();
    }

    /// Returns the number of dropped messages that have not been reported.
    pub(crate) fn dropped(&self) -> usize {
        self.lock().dropped
    }

    pub(crate) fn add_dropped(&self) {
        self.lock().dropped += 1;
    }

    pub(crate) fn mark_reported(&self, count: usize) {
        self.lock().dropped -= count;
    }

    /// Returns the number of messages that have been neither delivered nor reported.
    pub(crate) fn undelivered(&self) -> usize {
        let state = self.lock();
        state.dropped + state.messages.len() + usize::from(state.is_sending)
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    fn pop(&mut self) -> Option<Message> {
        self.messages.pop_front().inspect(|message| self.bytes -= size_bytes(message))
    }
}

fn size_bytes(message: &Message) -> usize {
    size_of::<Message>() + message.text.capacity()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::message::tests::message;

    fn for_two_messages(mode: Mode) -> Buffer {
        Buffer::new(&DeliveryOptions {
            mode,
            buffer_bytes: 2 * size_bytes(&message("1")),
            ..DeliveryOptions::default()
        })
    }

    fn fill(buffer: &Buffer) {
        (1..=5).for_each(|number| buffer.push(message(&number.to_string())));
        buffer.close();
    }

    fn drain(buffer: &Buffer) -> String {
        let mut all = String::new();
        while let Next::Message(message) = buffer.pop(Duration::from_secs(60)) {
            all += &message.text;
        }
        all
    }

    #[test]
    fn oldest_messages_are_dropped_in_non_blocking_mode_and_without_a_collector() {
        for (mode, is_down) in [(Mode::NonBlocking, false), (Mode::Blocking, true)] {
            let buffer = for_two_messages(mode);
            buffer.set_collector_down(is_down);

            fill(&buffer);

            assert_eq!((buffer.undelivered(), drain(&buffer).as_str(), buffer.dropped()), (5, "45", 3));
        }
    }

    #[test]
    fn blocking_mode_loses_nothing_for_a_slow_collector() {
        let buffer = for_two_messages(Mode::Blocking);

        let received = std::thread::scope(|scope| {
            scope.spawn(|| fill(&buffer));
            drain(&buffer)
        });

        assert_eq!((received.as_str(), buffer.undelivered()), ("12345", 0));
    }
}
