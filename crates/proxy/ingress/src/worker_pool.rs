//! Load balancing over worker threads, and the limits of open connections.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use tokio::sync::{Semaphore, mpsc};

use crate::worker::Command;

/// The pool of workers.
#[derive(Debug)]
pub(crate) struct WorkerPool {
    workers: Vec<WorkerHandle>,
    /// One permit for each further connection that may be open.
    pub(crate) permits: Semaphore,
}

#[derive(Debug)]
struct WorkerHandle {
    /// Unbounded, as commands are few and read at once: changed tables, and connections handed off.
    commands: mpsc::UnboundedSender<Command>,
    connections: AtomicUsize,
}

/// A connection's slot on a worker, released when dropped.
pub(crate) struct ConnectionSlot {
    pool: Arc<WorkerPool>,
    worker: usize,
}

impl WorkerPool {
    pub(crate) fn new(workers: Vec<mpsc::UnboundedSender<Command>>, connections_max: usize) -> WorkerPool {
        let worker = |commands| WorkerHandle { commands, connections: AtomicUsize::new(0) };
        WorkerPool {
            workers: workers.into_iter().map(worker).collect(),
            permits: Semaphore::new(connections_max.min(Semaphore::MAX_PERMITS)),
        }
    }

    /// Returns `true` if a port with this many open connections may accept one more: a single port must not starve
    /// the others.
    pub(crate) fn is_within_share(&self, active: usize) -> bool {
        has_share_left(active, self.permits.available_permits())
    }

    /// Assigns a connection to the worker that accepted it, or to one with far fewer connections. Uses up a permit
    /// that was acquired before.
    ///
    /// The kernel distributes connections by hash; with a few dozen, one worker may get half as many again as the
    /// others.
    pub(crate) fn assign(self: &Arc<Self>, acceptor: usize) -> ConnectionSlot {
        let counts = self.workers.iter().map(|worker| worker.connections.load(Ordering::Relaxed));
        let counts: Vec<usize> = counts.collect();
        let worker = select_worker(&counts, acceptor);
        self.workers[worker].connections.fetch_add(1, Ordering::Relaxed);
        ConnectionSlot { pool: self.clone(), worker }
    }
}

impl ConnectionSlot {
    /// Returns `true` if the connection is assigned to this worker.
    pub(crate) fn is_with(&self, worker: usize) -> bool {
        self.worker == worker
    }

    /// Returns the command channel of the assigned worker.
    pub(crate) fn commands(&self) -> &mpsc::UnboundedSender<Command> {
        &self.pool.workers[self.worker].commands
    }
}

impl Drop for ConnectionSlot {
    fn drop(&mut self) {
        self.pool.workers[self.worker].connections.fetch_sub(1, Ordering::Relaxed);
        self.pool.permits.add_permits(1);
    }
}

/// Returns the index of the worker for a new connection. A handoff pays only if the difference is more than usual
/// fluctuation.
fn select_worker(counts: &[usize], acceptor: usize) -> usize {
    let own = counts[acceptor];
    let least = (0..counts.len()).min_by_key(|index| counts[*index]).unwrap_or(acceptor);
    if own > counts[least] + 1 + counts[least] / 4 { least } else { acceptor }
}

/// Returns `true` if a port may use up more of the free permits: as long as it has at most four times as many itself.
///
/// The limit is dynamic: a single port gets four fifths, two get four ninths each, and some permits are always left.
fn has_share_left(own: usize, free: usize) -> bool {
    own <= 4 * free
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn saturated_ports_share_the_connection_limit_and_leave_headroom() {
        for (ports, each) in [(1, 80), (2, 44), (5, 19), (20, 4)] {
            let mut counts = vec![0; ports];
            // The ports take turns, until none may go on.
            while let Some(least) = (0..ports).min_by_key(|port| counts[*port])
                && has_share_left(counts[least], 100 - counts.iter().sum::<usize>())
            {
                counts[least] += 1;
            }
            assert!(counts.iter().all(|counts| counts.abs_diff(each) <= 1), "{counts:?}");
        }
    }

    #[test]
    fn connection_moves_to_a_much_less_loaded_worker() {
        for (counts, acceptor, expected) in [
            (&[0][..], 0, 0),
            (&[1, 0], 0, 0),
            (&[2, 0], 0, 1),
            (&[2, 0], 1, 1),
            (&[9, 7, 8], 0, 0),
            (&[9, 6, 7], 0, 1),
            (&[100, 80], 0, 0),
            (&[100, 70], 0, 1),
        ] {
            assert_eq!(select_worker(counts, acceptor), expected, "{counts:?}");
        }
    }
}
