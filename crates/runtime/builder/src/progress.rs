//! The events with which a build reports its progress.

use std::sync::atomic::{AtomicU32, Ordering};

use engine_json::Channel;
use image::{Digest, Progress};
use tokio::sync::mpsc;

use crate::Error;

/// The number of a step within its build.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct StepId(pub u32);

/// The way in which a step has ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Outcome {
    Executed,
    Cached,
    Failed(String),
}

/// An event of a build. Those of concurrent stages are interleaved, and a step that is canceled has no end.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Event {
    /// A step with a name such as `[build 2/5] RUN make` has begun.
    Started {
        step: StepId,
        name: String,
    },
    /// Output of a command.
    Log {
        step: StepId,
        channel: Channel,
        bytes: Vec<u8>,
    },
    /// Progress of pulling an image.
    Pull {
        step: StepId,
        progress: Progress,
    },
    /// The client has sent the files of a directory.
    Transferred {
        step: StepId,
        bytes: u64,
    },
    Finished {
        step: StepId,
        outcome: Outcome,
    },
    Warning(String),
    /// The Dockerfile is valid.
    Parsed,
    /// The stages with these positions follow. `args` are the instructions before them, and count among `instructions`.
    /// It is sent again if all stages start again.
    Planned {
        args: Vec<String>,
        stages: Vec<usize>,
        instructions: usize,
    },
    Classic {
        stage: usize,
        event: ClassicEvent,
    },
}

/// What only the output of the classic builder shows.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ClassicEvent {
    /// This step belongs to the stage.
    Step(StepId),
    /// An instruction with this text begins.
    Instruction(String),
    /// This number of `ONBUILD` triggers follows.
    Triggers(usize),
    /// The result of the instruction is in the cache.
    CacheHit,
    /// The command runs in the container with this ID.
    Container(String),
    /// The ID that the image would have after the instruction.
    IntermediateImage(Digest),
    StageFinished,
}

/// Sends the events of a build. Its methods fail if the client has gone, which cancels the build.
pub(crate) struct Reporter {
    events: mpsc::Sender<Event>,
    steps: AtomicU32,
}

impl Reporter {
    pub(crate) fn new(events: mpsc::Sender<Event>) -> Self {
        Self { events, steps: AtomicU32::new(0) }
    }

    /// Waits until the client has gone.
    pub(crate) async fn closed(&self) {
        self.events.closed().await;
    }

    pub(crate) async fn send(&self, event: Event) -> Result<(), Error> {
        self.events.send(event).await.map_err(|_closed| Error::Canceled)
    }

    /// Reports the start of a step.
    pub(crate) async fn start(&self, name: String) -> Result<StepId, Error> {
        let step = StepId(self.steps.fetch_add(1, Ordering::Relaxed));
        self.send(Event::Started { step, name }).await?;
        Ok(step)
    }

    /// Reports the end of a step that was not cached, and returns its result.
    pub(crate) async fn finish<T>(&self, step: StepId, result: Result<T, Error>) -> Result<T, Error> {
        let outcome =
            result.as_ref().err().map_or(Outcome::Executed, |error| Outcome::Failed(error.message()));
        self.send(Event::Finished { step, outcome }).await?;
        result
    }
}
