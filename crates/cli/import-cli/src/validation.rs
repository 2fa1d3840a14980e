//! The dry run of a plan on a manager, which knows what it refuses and where tasks would run.

use anyhow::{Result, anyhow, ensure};
use client::{Context, Error, Route};
use engine_json::DryRunResult;
use serde::Serialize;
use serde_json::Value;
use swarm_import::Plan;
use swarm_import::view::View;

/// The size of the specs in one request. A daemon accepts 2 MiB, which includes names and networks.
const BATCH_BYTES_MAX: usize = 1 << 20;

/// The forecast for an object, or the reason for which it is refused.
type Outcome = Result<DryRunResult, String>;

/// An `engine_json::DryRunRequest` whose objects keep all their fields.
#[derive(Default, Serialize)]
#[serde(rename_all = "PascalCase")]
struct Request {
    networks: Vec<Value>,
    services: Vec<Value>,
    names: Vec<String>,
}

/// Adds the findings of a dry run to one group of a plan, or to all.
pub(crate) async fn check(context: &Context, plan: &mut Plan, group: Option<&str>) -> Result<()> {
    let networks = plan.objects.iter().enumerate();
    let (indexes, networks): (Vec<_>, Vec<_>) =
        networks.filter_map(|(index, object)| Some((index, plan.network_to_validate(object)?))).unzip();
    let outcomes =
        find_refusals(context, &networks, &|networks| Request { networks, ..Request::default() }).await?;
    let networks = accepted(&networks, &outcomes);
    for (index, outcome) in indexes.into_iter().zip(outcomes) {
        if let Err(reason) = outcome {
            plan.refuse_object(index, &reason);
        }
    }
    let (mut positions, mut batches, mut bytes) = (Vec::new(), vec![Vec::new()], 0);
    for (index, it) in
        plan.groups.iter().enumerate().filter(|(_, it)| group.is_none_or(|name| name == it.name))
    {
        for (member, service) in it.services.iter().enumerate() {
            let Some(spec) = plan.service_to_validate(service) else { continue };
            positions.push((index, member));
            bytes += spec.to_string().len();
            batches.resize(bytes / BATCH_BYTES_MAX + 1, Vec::new());
            batches[bytes / BATCH_BYTES_MAX].push(spec);
        }
    }
    let mut outcomes = Vec::new();
    for batch in batches.iter().filter(|batch| !batch.is_empty()) {
        outcomes.extend(forecast_services(context, &networks, batch).await?);
    }
    for ((index, member), outcome) in positions.into_iter().zip(outcomes) {
        let service = &mut plan.groups[index].services[member];
        match outcome {
            Ok(forecast) => service.add_forecast(&forecast),
            Err(reason) => service.refuse(&reason),
        }
    }
    Ok(())
}

/// Returns the outcome of each service. This takes one request unless some are refused.
async fn forecast_services(context: &Context, networks: &[Value], specs: &[Value]) -> Result<Vec<Outcome>> {
    let without_names =
        |services: Vec<Value>| Request { networks: networks.to_vec(), services, names: Vec::new() };
    // Names make the manager simulate the cluster, which the search for refusals does not need.
    let with_names = |specs: Vec<Value>| {
        let names = specs.iter().map(|spec| spec.spec_view().name().to_owned()).collect();
        Request { names, ..without_names(specs) }
    };
    let mut outcomes = vec![Ok(DryRunResult::default()); specs.len()];
    let mut response = dry_run(context, &with_names(accepted(specs, &outcomes))).await?;
    if response.is_err() {
        outcomes = find_refusals(context, specs, &without_names).await?;
        response = dry_run(context, &with_names(accepted(specs, &outcomes))).await?;
    }
    let forecasts = response.map_err(|reason| anyhow!("check the services in a dry run: {reason}"))?;
    ensure!(forecasts.len() == outcomes.iter().flatten().count(), "the dry run has omitted services");
    outcomes.iter_mut().flatten().zip(forecasts).for_each(|(outcome, forecast)| *outcome = forecast);
    Ok(outcomes)
}

/// Finds the refused objects by bisection, since a manager does not name them.
///
/// The first pass sends each part alone, which keeps requests small. The second one adds the accepted objects before
/// the part, and so finds conflicts between objects.
async fn find_refusals(
    context: &Context,
    objects: &[Value],
    request: &(dyn Fn(Vec<Value>) -> Request + Sync),
) -> Result<Vec<Outcome>> {
    let mut outcomes = vec![Ok(DryRunResult::default()); objects.len()];
    for is_cumulative in [false, true] {
        let mut parts = vec![(0_usize, objects.len())];
        while let Some((start, end)) = parts.pop() {
            if outcomes[start..end].iter().all(Result::is_err) {
                continue;
            }
            let first = if is_cumulative { 0 } else { start };
            match dry_run(context, &request(accepted(&objects[first..end], &outcomes[first..end]))).await? {
                Ok(_) if end - start == objects.len() => return Ok(outcomes),
                Ok(_) => {}
                Err(reason) if end - start == 1 => outcomes[start] = Err(reason),
                Err(_) => parts.extend([(start.midpoint(end), end), (start, start.midpoint(end))]),
            }
        }
    }
    Ok(outcomes)
}

fn accepted(objects: &[Value], outcomes: &[Outcome]) -> Vec<Value> {
    objects
        .iter()
        .zip(outcomes)
        .filter(|(_, outcome)| outcome.is_ok())
        .map(|(object, _)| object.clone())
        .collect()
}

/// Returns the forecasts for the names in a request, or the reason for which the manager refuses it.
async fn dry_run(context: &Context, request: &Request) -> Result<Result<Vec<DryRunResult>, String>> {
    // An import checks its own risks. The cluster exempts its services only after `prepare` has labelled the nodes.
    let route = Route::new("/drover/forecast").with("ignoreRisks", "1");
    match context.engine.post(route, request).await {
        Ok(forecasts) => Ok(Ok(forecasts)),
        Err(Error::ErrorResponse { status, message, .. }) if status.as_u16() != 503 => {
            Ok(Err(message.split_once(" desc = ").map_or(&*message, |(_, text)| text).into()))
        }
        Err(error) => Err(error.into()),
    }
}
