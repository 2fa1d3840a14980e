//! Requests to rebalance a service.

use std::sync::Arc;

use authorization::Operation;
use model::{Service, ServiceSpec};
use store::{Change, View};

use crate::{Control, Error, ErrorKind, find};

impl Control {
    /// Starts to move the surplus tasks of a service, unless that is in progress.
    pub async fn rebalance_service(&self, name: &str) -> Result<(), Error> {
        let result = self.proposer.update(|view| {
            let service = find::service(view, name)?;
            self.proposer.authorize(view, Operation::Edit(&Arc::clone(service).into()))?;
            if let Some(obstacle) = service.spec.rebalance_obstacle(view.binds_replicas(&service.spec)) {
                let text = format!("service {} cannot be rebalanced: {obstacle}", service.spec.name);
                return Err(Error::new(ErrorKind::FailedPrecondition, text));
            }
            let rebalance = Some(Box::new(service.running_or_new_rebalance((self.clock)())));
            Ok(vec![Change::Put(Service { rebalance, ..Service::clone(service) }.into())])
        });
        result.await.map(|_| ())
    }
}

/// Returns a warning if `--rebalance` has no effect.
pub(crate) fn warning(view: &View, spec: &ServiceSpec) -> Option<String> {
    let obstacle = spec
        .rebalance_obstacle(view.binds_replicas(spec))
        .filter(|_| spec.labels.extensions().has_auto_rebalance)?;
    Some(format!("--rebalance has no effect on service {}: {obstacle}", spec.name))
}
