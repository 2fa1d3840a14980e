//! `swarm import finish`

use anyhow::{Result, ensure};
use client::{Context, Route};
use import_json::{Dockerd, Location};
use swarm_import::{Options, Plan};

pub use crate::source::SourceArguments as Arguments;
use crate::source::{Source, get, items};
use crate::transfer::report;
use crate::{plan, record};

pub async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    let source = Source::open(&arguments).await?;
    let plan = plan::load(context, &source.read().await?, Options::default()).await?;
    let mut unfinished = unswitched_services(context, &source, &plan).await?;
    for node in &plan.nodes {
        let host = &node.hostname;
        match &node.dockerd {
            Some(dockerd) => list_remains(context, host, dockerd, &mut unfinished),
            None => report(
                context,
                &format!("{host}: not checked, since it is not in both clusters or does not answer"),
            ),
        }
    }
    ensure!(unfinished.is_empty(), "the import is not finished:\n  {}", unfinished.join("\n  "));
    report(context, "Swarm runs no services.");
    report(
        context,
        "Run `docker swarm leave` on each worker, then `docker swarm leave --force` on each manager.",
    );
    report(context, "After that, no group can be reverted.");
    Ok(())
}

async fn unswitched_services(context: &mut Context, source: &Source, plan: &Plan) -> Result<Vec<String>> {
    let in_swarm = get(source.require_docker()?, Route::new("/services")).await?;
    let in_drover = get(&context.engine, Route::new("/services")).await?;
    let mut unswitched = Vec::new();
    for group in &plan.groups {
        for service in &group.services {
            let name = &service.name;
            let find =
                |list| items(list).iter().map(|found| &found["Spec"]).find(|spec| spec["Name"] == *name);
            let is_stopped =
                find(&in_swarm).is_none_or(|spec| record::is_stopped(spec) || record::is_job(spec));
            match find(&in_drover) {
                Some(spec) if is_stopped && service.is_origin_of(spec) => {}
                _ if service.is_skipped => {
                    report(context, &format!("{name}: the job has ended, and is not imported"))
                }
                Some(spec) if !service.is_origin_of(spec) => {
                    unswitched.push(format!("{name} is not switched, and {}", service.name_conflict()))
                }
                None if find(&in_swarm).is_some_and(record::is_stopped) => unswitched.push(format!(
                    "{name} runs in neither cluster: if it is not needed, run `docker service rm {name}`; \
                     otherwise `drover swarm import switch {}`",
                    group.name
                )),
                _ => unswitched.push(format!(
                    "{name} is not switched: run `drover swarm import switch {}`, or remove it from Swarm",
                    group.name
                )),
            }
        }
    }
    Ok(unswitched)
}

fn list_remains(context: &mut Context, host: &str, dockerd: &Dockerd, unfinished: &mut Vec<String>) {
    for container in dockerd.containers.iter().filter(|container| container.started) {
        match container.service_id.is_empty() {
            true => {
                report(context, &format!("{host}: standalone container {} runs in Docker", container.name))
            }
            false => unfinished.push(format!("{host}: task {} runs in Swarm", container.name)),
        }
    }
    for volume in &dockerd.volumes {
        let name = &volume.name;
        match volume.location {
            Location::Drover | Location::External => {}
            Location::Docker => report(context, &format!("{host}: volume {name} is left in Docker")),
            Location::Blocked => report(context, &format!("{host}: volume {name}: {}", volume.reason)),
            Location::Moving => unfinished.push(format!("{host}: the move of volume {name} has not ended")),
        }
    }
    let root = &dockerd.data_root;
    report(
        context,
        &format!("{host}: do not delete {root} if {root}/drover exists, which has the data of Drover"),
    );
}
