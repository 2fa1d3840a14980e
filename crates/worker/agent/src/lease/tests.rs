use std::cell::Cell;

use super::*;
use crate::fake;

const TIMEOUT: Duration = Duration::from_secs(3600);
const MINUTE: Duration = Duration::from_secs(60);

thread_local!(static WALL: Cell<Timestamp> = const { Cell::new(Timestamp(1 << 60)) });

/// Returns a task with fencing, as the journal has it.
fn assignment() -> TaskAssignment {
    let mut assignment = TaskAssignment { log_index: 0, ..fake::assignment("1→a running") };
    Arc::make_mut(&mut assignment.spec).service_labels.insert("drover.fencing.timeout".into(), "1h".into());
    assignment
}

fn open(dir: &tempfile::TempDir) -> (Leases, Lease) {
    let mut leases = Leases::open(file_system::real(), dir.path(), || WALL.get());
    let lease = leases.add(&assignment()).unwrap();
    (leases, lease)
}

/// Lets time pass as it does for a suspended host.
fn advance(time: Duration) {
    WALL.set(WALL.get().plus(time));
}

async fn renew(leases: &mut Leases) {
    let sequence = leases.next_request().await;
    leases.grant(sequence);
    leases.writing.join_next().await;
}

#[tokio::test]
async fn lease_counts_from_the_request_however_late_the_grant_is() {
    let dir = tempfile::tempdir().unwrap();
    let (mut leases, lease) = open(&dir);
    assert!(!lease.is_valid());
    let sequence = leases.next_request().await;

    advance(TIMEOUT - MINUTE);
    leases.grant(sequence);

    assert!(lease.is_valid());
    advance(MINUTE);
    assert!(!lease.is_valid());
}

#[tokio::test]
async fn lease_of_a_task_that_has_to_stop_is_not_renewed() {
    let dir = tempfile::tempdir().unwrap();
    let (mut leases, lease) = open(&dir);
    renew(&mut leases).await;
    advance(TIMEOUT);
    leases.renew_now();
    let sequence = leases.next_request().await;

    leases.retain(|_| false);
    leases.grant(sequence);

    assert!(!lease.is_valid());
}

#[tokio::test]
async fn suspension_of_the_host_counts() {
    let dir = tempfile::tempdir().unwrap();
    let (mut leases, lease) = open(&dir);
    renew(&mut leases).await;

    advance(TIMEOUT * 2);

    assert_eq!((lease.is_valid(), lease.overdue()), (false, TIMEOUT));
}

#[tokio::test]
async fn restart_of_the_daemon_neither_ends_nor_extends_a_lease() {
    let dir = tempfile::tempdir().unwrap();
    let granted_at = WALL.get();
    renew(&mut open(&dir).0).await;

    for (now, is_valid) in
        [(granted_at.plus(TIMEOUT - MINUTE), true), (granted_at.plus(TIMEOUT), false), (Timestamp(1), false)]
    {
        WALL.set(now);
        assert_eq!(open(&dir).1.is_valid(), is_valid, "{now:?}");
    }
}

#[tokio::test]
async fn clock_that_is_set_back_does_not_extend_a_lease() {
    let dir = tempfile::tempdir().unwrap();
    let (mut leases, lease) = open(&dir);
    renew(&mut leases).await;
    let lease = Lease { timeout: Duration::from_millis(20), ..lease };

    WALL.set(Timestamp(1));

    let expired = tokio::time::timeout(MINUTE, Lease::expired(Some(&lease))).await;
    assert!(expired.is_ok());
}

#[tokio::test]
async fn restart_does_not_give_a_stopping_task_its_grace_period_again() {
    let dir = tempfile::tempdir().unwrap();
    let (mut leases, stopping) = open(&dir);
    assert!(stopping.overdue() > TIMEOUT, "without a stored grant, it is killed at once");
    renew(&mut leases).await;
    let mut other = assignment();
    Arc::make_mut(&mut other.task).id = TaskId::from_bits(2);
    let _running = leases.add(&other);
    leases.retain(|task| *task == other.task.id);
    advance(TIMEOUT + MINUTE);

    renew(&mut leases).await;

    assert!((MINUTE..MINUTE * 2).contains(&open(&dir).1.overdue()));
}
