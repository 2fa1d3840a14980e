//! The tasks that a restored cluster does not start, because the original may still run.

use model::{PredefinedNetwork, TaskTemplate};
use store::View;

/// Returns the reason why the tasks of a spec wait for the end of a rehearsal.
pub fn rehearsal_wait(view: &View, spec: &TaskTemplate) -> Option<String> {
    let restored_at = view.restored_at()?;
    if let Some(network) = spec.task.networks.iter().find_map(|it| unconfined_network(view, &it.target)) {
        return Some(format!(
            "waits for `drover backup resume`: it could leave the cluster through the network {network}"
        ));
    }
    // A later deployment names the same server, so the age of the spec does not count.
    if let Some(mount) = spec.task.container.mounts.iter().find(|it| !it.read_only && it.is_network_volume())
    {
        return Some(format!(
            "waits for `drover backup resume`: it writes to the network volume at {}",
            mount.target
        ));
    }
    let service = &view.service(spec.id.service)?.spec;
    // A restore ends the runs of scheduled jobs, so a user has asked for their tasks.
    (service.mode.is_job() && service.schedule().is_none() && spec.meta.created_at < restored_at)
        .then(|| "waits for `drover backup resume`: the original cluster may have run this job".to_owned())
}

/// Returns the name of a network if its traffic bypasses the gateway bridge, at which nodes confine their tasks.
fn unconfined_network<'a>(view: &'a View, target: &str) -> Option<&'a str> {
    if PredefinedNetwork::find(target) == Some(PredefinedNetwork::Host) {
        return Some(PredefinedNetwork::Host.name());
    }
    let spec = &view.network(target.parse().ok()?)?.spec;
    let is_internal_bridge = spec.internal && spec.driver == "bridge";
    (!spec.is_overlay() && !is_internal_bridge).then_some(spec.name.as_str())
}

#[cfg(test)]
mod tests {
    use testkit::notation::parse;

    use super::*;

    #[test]
    fn tasks_that_nodes_cannot_confine_wait() {
        for (cluster, network, attachment, waits) in [
            ("restored=60s", "", "on=lan", false),
            ("restored=60s", "", "on-name=host", true),
            ("restored=60s", "", "on-name=bridge", false),
            ("restored=60s", "driver=macvlan", "on=lan", true),
            ("restored=60s", "driver=bridge", "on=lan", true),
            ("restored=60s", "driver=bridge internal", "on=lan", false),
            ("", "", "on-name=host", false),
        ] {
            let view =
                parse(&format!("cluster {cluster} | net lan {network} | web {attachment} : 1 pending"));
            let spec = view.template(view.tasks().next().unwrap().template_id()).unwrap();

            assert_eq!(rehearsal_wait(&view, spec).is_some(), waits, "{cluster} {network} {attachment}");
        }
    }

    #[test]
    fn node_that_ignores_the_confinement_gets_no_task() {
        for (cluster, format, is_assigned) in
            [("restored=60s", 6, false), ("restored=60s", 7, true), ("", 6, true)]
        {
            let notation = format!("cluster format=6 {cluster} | node a format={format} | web : 1 pending");
            let mut cluster = testkit::TestCluster::parse(&notation);

            cluster.run_stage(crate::plan);

            assert_eq!(cluster.view.tasks().all(|task| task.node.is_some()), is_assigned, "{notation}");
        }
    }
}
