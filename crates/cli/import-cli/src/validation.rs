//! The dry run of a plan on a manager, which knows what it refuses and where tasks would run.

use anyhow::Result;
use client::{Context, Error, Route};
use serde_json::{Value, json};
use swarm_import::Plan;

/// The size of the specs in one request. A daemon accepts 2 MiB, which includes names and networks.
const BATCH_BYTES_MAX: usize = 1 << 20;

/// The forecast for an object, or the reason for which it is refused.
type Outcome = Result<Value, String>;

/// Adds the findings of a dry run to one group of a plan, or to all.
pub(crate) async fn check(context: &Context, plan: &mut Plan, group: Option<&str>) -> Result<()> {
    let mut request = json!({"Networks": [], "Services": []});
    let networks = plan.objects.iter().enumerate();
    let (indexes, networks): (Vec<_>, Vec<_>) =
        networks.filter_map(|(index, object)| Some((index, plan.network_to_validate(object)?))).unzip();
    for (index, outcome) in indexes.into_iter().zip(add(context, &mut request, "Networks", &networks).await?)
    {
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
    for batch in batches {
        outcomes.extend(add(context, &mut request.clone(), "Services", &batch).await?);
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

/// Adds the objects that the manager accepts to a list of the request, and returns the outcome of each. A manager does
/// not name the object that it refuses, so that a refused part is halved.
async fn add(context: &Context, request: &mut Value, list: &str, objects: &[Value]) -> Result<Vec<Outcome>> {
    let (mut outcomes, mut accepted, mut parts) = (Vec::new(), Vec::new(), vec![objects]);
    while let Some(part) = parts.pop().filter(|part| !part.is_empty()) {
        request[list] = [&accepted[..], part].concat().into();
        match context.engine.post_raw(Route::new("/drover/forecast"), request).await {
            Ok(_) => {
                accepted.extend_from_slice(part);
                outcomes.resize(outcomes.len() + part.len(), Ok(Value::Null));
            }
            Err(Error::ErrorResponse { status, message, .. }) if status.as_u16() != 503 => match part.len() {
                1 => outcomes
                    .push(Err(message.split_once(" desc = ").map_or(&*message, |(_, text)| text).into())),
                length => parts.extend([&part[length / 2..], &part[..length / 2]]),
            },
            Err(error) => return Err(error.into()),
        }
    }
    let names: Vec<Value> = accepted.iter().map(|object| object["Name"].clone()).collect();
    request[list] = accepted.into();
    // Names make the manager simulate the cluster, which is therefore done once.
    if list == "Services" && !names.is_empty() {
        request["Names"] = names.into();
        let forecasts: Vec<Value> = context.engine.post(Route::new("/drover/forecast"), request).await?;
        outcomes.iter_mut().flatten().zip(forecasts).for_each(|(outcome, forecast)| *outcome = forecast);
    }
    Ok(outcomes)
}
