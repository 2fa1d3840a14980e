//! Tokio's `spawn_blocking` with type erasure.
//!
//! Tokio's code for a task is generic, so each closure adds several kilobytes to the binary. Here, all closures share one
//! type of task, at the cost of two allocations.

use std::any::Any;
use std::marker::PhantomData;
use std::pin::Pin;
use std::task::{Context, Poll};

use tokio::task::JoinError;

type AnyOutput = Box<dyn Any + Send>;

/// The future of a task's result. The task continues if it is dropped.
#[derive(Debug)]
pub struct JoinHandle<T> {
    task: tokio::task::JoinHandle<AnyOutput>,
    output: PhantomData<fn() -> T>,
}

/// Starts a function on tokio's thread pool for blocking operations.
pub fn spawn_blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> JoinHandle<T> {
    JoinHandle { task: spawn_erased(Box::new(|| Box::new(work()))), output: PhantomData }
}

#[inline(never)]
fn spawn_erased(work: Box<dyn FnOnce() -> AnyOutput + Send>) -> tokio::task::JoinHandle<AnyOutput> {
    tokio::task::spawn_blocking(work)
}

impl<T: 'static> Future for JoinHandle<T> {
    type Output = Result<T, JoinError>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let output = Pin::new(&mut self.task).poll(context);
        output.map_ok(|output| *output.downcast().expect("the handle has the type of its function"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn handle_returns_the_result_or_the_panic() {
        assert_eq!(spawn_blocking(|| 7).await.unwrap(), 7);
        assert!(spawn_blocking::<()>(|| panic!("expected")).await.unwrap_err().is_panic());
    }

    #[tokio::test]
    async fn task_runs_without_its_handle() {
        let (sender, receiver) = tokio::sync::oneshot::channel();

        drop(spawn_blocking(move || sender.send(7)));

        assert_eq!(receiver.await, Ok(7));
    }
}
