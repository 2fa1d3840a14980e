//! Requests to run a scheduled job now.

use std::sync::Arc;

use authorization::Operation;
use model::{RunNumber, ScheduleStatus, Service, SkipReason};
use store::Change;

use crate::{Control, Error, ErrorKind, find};

impl Control {
    /// Queues a run of a scheduled job, if its overlap policy admits one, and returns the number of the run.
    pub async fn run_service(&self, name: &str) -> Result<RunNumber, Error> {
        let mut number = RunNumber::MIN;
        let result = self.proposer.update(|view| {
            let service = find::service(view, name)?;
            self.proposer.authorize(view, Operation::Edit(&Arc::clone(service).into()))?;
            let mut status = service.schedule_status.clone().unwrap_or_default();
            if let Some(obstacle) = obstacle(service, &status) {
                let text = format!("service {} {obstacle}", service.spec.name);
                return Err(Error::new(ErrorKind::FailedPrecondition, text));
            }
            let run = status.push((self.clock)());
            run.is_manual = true;
            number = run.number;
            Ok(vec![Change::Put(Service { schedule_status: Some(status), ..Service::clone(service) }.into())])
        });
        result.await?;
        Ok(number)
    }
}

fn obstacle(service: &Service, status: &ScheduleStatus) -> Option<&'static str> {
    let Some(schedule) = service.spec.schedule() else {
        return Some("has no schedule: other jobs run again with `drover service update --force`");
    };
    if !schedule.allows_manual_runs {
        return Some(
            "runs only when it is due: remove `manual: false` from its triggers, or the label drover.schedule.manual",
        );
    }
    Some(if status.obstacle(schedule.overlap)? == SkipReason::QueueFull {
        "has a full queue of runs: wait until one has ended"
    } else {
        "has a run that has not ended: wait for it, or set --schedule-overlap to queue or replace"
    })
}
