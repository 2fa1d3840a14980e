//! Coarse timers for each worker thread, which are cheap to reset: a request moves its deadline several times, and
//! hardly any timer ever expires.

use std::cell::RefCell;
use std::task::{Context, Poll, Waker};
use std::time::{Duration, Instant};

/// The resolution of the timers: by so much they may be late.
pub const TICK: Duration = Duration::from_millis(100);
/// The number of ticks without data after which a connection counts as inactive.
const INACTIVE_TICKS: u64 = 3;

thread_local! {
    static CLOCK: RefCell<Clock> = RefCell::new(Clock {
        begin: Instant::now(),
        now: 0,
        entries: Vec::new(),
        free: Vec::new(),
    });
}

/// A point in time, counted in ticks since the start of the worker.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Tick(u64);

struct Clock {
    begin: Instant,
    now: u64,
    entries: Vec<TimerEntry>,
    /// Indexes of unused entries in `entries`.
    free: Vec<u32>,
}

/// An entry of the timer table.
struct TimerEntry {
    waker: Option<Waker>,
    since: u64,
    deadline: u64,
    /// The number of the port that accepted the client.
    port: u16,
    kind: Kind,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    /// A request that is in progress.
    Work,
    /// A connection without a request.
    Idle,
}

/// A timer that can be polled until its deadline has passed.
pub struct Timer {
    index: u32,
}

/// Advances the clock. Wakes the tasks of expired timers, and once those of connections that became inactive. Called
/// by the worker every [`TICK`].
pub fn tick() {
    let due: Vec<Waker> = CLOCK.with_borrow_mut(|clock| {
        let before = clock.now;
        clock.now = clock.begin.elapsed().as_millis() as u64 / TICK.as_millis() as u64;
        let now = clock.now;
        let is_due =
            |set: &TimerEntry| set.deadline <= now || set.is_inactive(now) && !set.is_inactive(before);
        let due = clock.entries.iter_mut().filter(|set| is_due(set));
        due.filter_map(|set| set.waker.take()).collect()
    });
    due.into_iter().for_each(Waker::wake);
}

/// The ports whose idle connections are evicted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum EvictionScope {
    All,
    /// The port with this number.
    Port(u16),
}

/// Expires the timers of an eighth of the idle connections, those with the nearest deadline first, to make room for
/// others. Connections that were accepted or used within the current tick are spared: they may have data that was not
/// read yet.
pub fn evict_idle(scope: EvictionScope) {
    let wakers: Vec<Waker> = CLOCK.with_borrow_mut(|clock| {
        let now = clock.now;
        let is_in_scope = |set: &TimerEntry| {
            let is_one = scope == EvictionScope::All || scope == EvictionScope::Port(set.port);
            set.kind == Kind::Idle && is_one && set.since < now && set.deadline > now
        };
        let mut idle: Vec<&mut TimerEntry> =
            clock.entries.iter_mut().filter(|set| is_in_scope(set)).collect();
        idle.sort_unstable_by_key(|set| set.deadline);
        let count = idle.len().div_ceil(8);
        let expire_now = |set: &mut TimerEntry| {
            set.deadline = now;
            set.waker.take()
        };
        idle.into_iter().take(count).filter_map(expire_now).collect()
    });
    wakers.into_iter().for_each(Waker::wake);
}

/// Returns the time of the last tick.
pub fn now() -> Tick {
    CLOCK.with_borrow(|clock| Tick(clock.now))
}

impl Tick {
    pub fn elapsed(self) -> Duration {
        TICK * u32::try_from(now().0.saturating_sub(self.0)).unwrap_or(u32::MAX)
    }
}

impl Timer {
    /// Creates a timer for an idle connection of a port.
    pub fn idle(port: u16, delay: Duration) -> Timer {
        CLOCK.with_borrow_mut(|clock| {
            let (since, deadline) = (clock.now, clock.after(delay));
            let set = TimerEntry { waker: None, since, deadline, port, kind: Kind::Idle };
            if let Some(index) = clock.free.pop() {
                clock.entries[index as usize] = set;
                return Timer { index };
            }
            clock.entries.push(set);
            Timer { index: (clock.entries.len() - 1) as u32 }
        })
    }

    /// Creates a timer for a request that is in progress.
    pub fn work(delay: Duration) -> Timer {
        // The port matters for idle connections only.
        let mut timer = Timer::idle(0, delay);
        timer.set_work(delay);
        timer
    }

    /// Resets the timer, for a request that is in progress.
    pub fn set_work(&mut self, delay: Duration) {
        self.set(delay, Kind::Work);
    }

    /// Resets the timer, for an idle connection.
    pub fn set_idle(&mut self, delay: Duration) {
        self.set(delay, Kind::Idle);
    }

    fn set(&mut self, delay: Duration, kind: Kind) {
        CLOCK.with_borrow_mut(|clock| {
            let (now, deadline) = (clock.now, clock.after(delay));
            let set = &mut clock.entries[self.index as usize];
            (set.since, set.deadline, set.kind) = (now, deadline, kind);
        });
    }

    /// Returns `true` if the timer belongs to an idle connection that has been inactive for a while.
    pub fn is_inactive(&self) -> bool {
        CLOCK.with_borrow(|clock| clock.entries[self.index as usize].is_inactive(clock.now))
    }

    /// Removes the waker: the owner checks the timer itself from now on.
    pub fn clear_waker(&mut self) {
        CLOCK.with_borrow_mut(|clock| clock.entries[self.index as usize].waker = None);
    }

    pub fn is_expired(&self) -> bool {
        CLOCK.with_borrow(|clock| clock.entries[self.index as usize].deadline <= clock.now)
    }

    pub fn poll(&mut self, context: &mut Context<'_>) -> Poll<()> {
        CLOCK.with_borrow_mut(|clock| {
            let now = clock.now;
            let set = &mut clock.entries[self.index as usize];
            if set.deadline <= now {
                return Poll::Ready(());
            }
            if !set.waker.as_ref().is_some_and(|waker| waker.will_wake(context.waker())) {
                set.waker = Some(context.waker().clone());
            }
            Poll::Pending
        })
    }
}

impl Drop for Timer {
    fn drop(&mut self) {
        // The thread-local table is gone once the thread has ended.
        let _ = CLOCK.try_with(|clock| {
            let clock = &mut *clock.borrow_mut();
            clock.entries[self.index as usize] =
                TimerEntry { waker: None, since: 0, deadline: u64::MAX, port: 0, kind: Kind::Work };
            clock.free.push(self.index);
        });
    }
}

impl TimerEntry {
    fn is_inactive(&self, now: u64) -> bool {
        self.kind == Kind::Idle && self.since + INACTIVE_TICKS <= now
    }
}

impl Clock {
    /// Returns the first tick at which a delay has certainly passed: the current tick does not count, as part of it
    /// is over.
    fn after(&self, delay: Duration) -> u64 {
        self.now + delay.as_millis().div_ceil(TICK.as_millis()) as u64 + 1
    }
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;

    use super::*;

    #[test]
    fn timer_expires_once_its_delay_has_passed() {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
        runtime.block_on(async {
            let ticking = async {
                loop {
                    tokio::time::sleep(TICK / 10).await;
                    tick();
                }
            };
            let mut moved = Timer::idle(1, Duration::from_millis(1));
            moved.set_work(Duration::from_secs(60));
            let mut timer = Timer::idle(1, Duration::from_millis(150));
            let begin = Instant::now();

            tokio::select! {
                () = poll_fn(|context| moved.poll(context)) => panic!("expired early"),
                () = poll_fn(|context| timer.poll(context)) => {}
                () = ticking => {}
            }

            assert!(begin.elapsed() >= Duration::from_millis(150));
        });
    }

    #[test]
    fn idle_connection_becomes_inactive_and_active_request_does_not() {
        let mut timer = Timer::idle(1, TICK * 100);
        assert!(!timer.is_inactive());

        CLOCK.with_borrow_mut(|clock| clock.now += INACTIVE_TICKS);

        assert!(timer.is_inactive() && !timer.is_expired());
        timer.set_work(TICK);
        assert!(!timer.is_inactive());
        timer.set_idle(TICK);
        assert!(!timer.is_inactive());
    }

    #[test]
    fn entries_are_reused() {
        let first = Timer::idle(1, Duration::ZERO).index;
        assert_eq!(Timer::idle(1, Duration::ZERO).index, first);
    }

    #[test]
    fn eviction_takes_the_longest_idle_and_no_active_request() {
        let mut timers: Vec<Timer> = (1..=16).map(|number| Timer::idle(80, TICK * 10 * number)).collect();
        let mut context = Context::from_waker(Waker::noop());
        timers[0].set_work(TICK);
        let mut evict = |scope| -> Vec<usize> {
            evict_idle(scope);
            let mut is_expired = |number: &usize| timers[*number].poll(&mut context).is_ready();
            (0..16).filter(|number| is_expired(number)).collect()
        };

        assert!(evict(EvictionScope::All).is_empty(), "all of them just came");
        CLOCK.with_borrow_mut(|clock| clock.now += 1);
        assert!(evict(EvictionScope::Port(81)).is_empty());
        assert_eq!(evict(EvictionScope::Port(80)), [1, 2]);
        assert_eq!(evict(EvictionScope::All), [1, 2, 3, 4]);
    }
}
