//! Conversion of devices, and of requests for GPUs and other devices.

use engine_json::{DiscreteResource, GenericResource, is_cdi_name};

use crate::location::{Diagnostics, Problem};
use crate::yaml::Node;

/// The kind of device that can be requested without a CDI name.
const GPU: &str = "gpu";

/// The way in which a request for devices is fulfilled.
enum Request {
    /// A number of units of a generic resource, which the scheduler assigns.
    Reserved(DiscreteResource),
    /// Devices of whichever node runs the task, by CDI name.
    Named(Vec<String>),
}

/// Returns the devices of a service, in the format of their label.
pub(super) fn devices(service: &Node) -> Result<Vec<String>, Problem> {
    let mut devices: Vec<String> =
        service.items_of("devices").iter().map(device_text).collect::<Result<_, _>>()?;
    for (item, default_kind) in request_nodes(service) {
        if let Request::Named(names) = request(item, default_kind)? {
            devices.extend(names);
        }
    }
    Ok(devices)
}

/// Returns the generic resources that requests for a number of devices reserve.
pub(super) fn reservations(service: &Node) -> Result<Vec<GenericResource>, Problem> {
    let mut resources = Vec::new();
    for (item, default_kind) in request_nodes(service) {
        if let Request::Reserved(resource) = request(item, default_kind)? {
            resources
                .push(GenericResource { discrete_resource_spec: Some(resource), named_resource_spec: None });
        }
    }
    Ok(resources)
}

/// Records a warning for each `driver` of a request for a number of devices.
pub(super) fn warn_of_unused_drivers(service: &Node, diagnostics: &mut Diagnostics) {
    for (item, default_kind) in request_nodes(service) {
        if let (Some(driver), Ok(Request::Reserved(resource))) =
            (item.get("driver"), request(item, default_kind))
        {
            diagnostics.warn(driver.problem(format!(
                "`driver` has no effect: a number of devices reserves the generic resource `{}`, which nodes declare; \
                 for devices of the driver, use `count: all` or `device_ids`",
                resource.kind
            )));
        }
    }
}

/// Returns an item of `devices` as `DEVICE:INSIDE:rwm`, or as its CDI name.
pub(crate) fn device_text(item: &Node) -> Result<String, Problem> {
    let [source, target, access] = ["source", "target", "permissions"].map(|key| item.text_of(key));
    if source.is_empty() {
        return Err(item.problem("a device needs its `source`"));
    }
    if is_cdi_name(&source) {
        // `docker compose config` repeats the name as the target.
        let has_defaults = (target.is_empty() || target == source) && matches!(access.as_str(), "" | "rwm");
        let refusal =
            || item.problem("the CDI specification of a device sets its `target` and `permissions`");
        return has_defaults.then_some(source).ok_or_else(refusal);
    }
    let target = if target.is_empty() { &source } else { &target };
    Ok(format!("{source}:{target}:{}", if access.is_empty() { "rwm" } else { &access }))
}

/// Returns the requests of a service, each with the kind of device that its key implies.
fn request_nodes(service: &Node) -> impl Iterator<Item = (&Node, Option<&'static str>)> {
    let reservations =
        ["deploy", "resources", "reservations"].iter().try_fold(service, |node, key| node.get(key));
    let reserved =
        reservations.into_iter().flat_map(|node| node.items_of("devices")).map(|item| (item, None));
    reserved.chain(service.items_of("gpus").iter().map(|item| (item, Some(GPU))))
}

fn request(item: &Node, default_kind: Option<&str>) -> Result<Request, Problem> {
    let capabilities = item.words_of("capabilities");
    let gpu = capabilities.iter().map(String::as_str).find(|capability| *capability == GPU);
    let Some(kind) = default_kind.or(gpu).or(capabilities.first().map(String::as_str)) else {
        return Err(item.problem("a device needs its `capabilities`, such as [gpu]"));
    };
    let mut ids = item.words_of("device_ids");
    match item.get("count") {
        Some(count) if !ids.is_empty() => {
            return Err(count.problem("a device has either a `count` or `device_ids`"));
        }
        // `docker compose config` writes -1 for `all`.
        Some(count) if matches!(count.as_text(), Some("all" | "-1")) => ids.push("all".to_owned()),
        _ if !ids.is_empty() => {}
        _ => {
            let value = item.read("count", Node::number)?.unwrap_or(1);
            return Ok(Request::Reserved(DiscreteResource { kind: kind.to_owned(), value }));
        }
    }
    let cdi_name = |id: String| {
        match item.text_of("driver").as_str() {
        _ if is_cdi_name(&id) => Ok(id),
        "" if kind == GPU => Ok(format!("nvidia.com/gpu={id}")),
        vendor @ ("nvidia" | "amd") => Ok(format!("{vendor}.com/gpu={id}")),
        _ => Err(item.problem(
            "only GPUs of the drivers nvidia and amd have default names: list CDI names such as vendor.com/class=all \
             in `device_ids`",
        )),
    }
    };
    ids.into_iter().map(cdi_name).collect::<Result<_, _>>().map(Request::Named)
}

#[cfg(test)]
mod tests {

    use crate::fixture::stack;

    /// Returns the devices, the reservations and the warnings of a service, or its errors.
    fn convert(fields: &str) -> String {
        let stack = match stack(&[("compose.yaml", &format!("services: {{a: {{image: x, {fields}}}}}"))]) {
            Ok(stack) => stack,
            Err(problems) => return problems.0[0].what.clone(),
        };
        let task = stack.services[0].spec.task_template.clone();
        let devices = task.container_spec.unwrap().labels.remove(label::DEVICES.name);
        let reserved = task.resources.unwrap().reservations.unwrap_or_default().generic_resources;
        let reserved = reserved.into_iter().filter_map(|resource| resource.discrete_resource_spec);
        let reserved = reserved.map(|resource| format!("{} x{}", resource.kind, resource.value));
        let warnings = stack.warnings.into_iter().map(|_| "warning".to_owned());
        devices.into_iter().chain(reserved).chain(warnings).collect::<Vec<_>>().join("; ")
    }

    fn reserved(request: &str) -> String {
        convert(&format!("deploy: {{resources: {{reservations: {{devices: [{{{request}}}]}}}}}}"))
    }

    #[test]
    fn gpus_and_cdi_names_become_devices() {
        assert_eq!(convert("gpus: all"), "nvidia.com/gpu=all");
        assert_eq!(
            convert("devices: [/dev/fuse, 'nvidia.com/gpu=0:1']"),
            "/dev/fuse:/dev/fuse:rwm,nvidia.com/gpu=0:1"
        );
        assert_eq!(reserved("driver: nvidia, count: all, capabilities: [gpu]"), "nvidia.com/gpu=all");
        assert_eq!(
            reserved("driver: amd, device_ids: [0, 1], capabilities: [gpu]"),
            "amd.com/gpu=0,amd.com/gpu=1"
        );
        assert_eq!(reserved("driver: cdi, device_ids: [a.com/tpu=x], capabilities: [tpu]"), "a.com/tpu=x");
    }

    #[test]
    fn number_of_devices_is_reserved() {
        assert_eq!(convert("gpus: [{count: 2}]"), "gpu x2");
        assert_eq!(reserved("capabilities: [tpu]"), "tpu x1");
        assert_eq!(reserved("driver: nvidia, count: 1, capabilities: [compute, gpu]"), "gpu x1; warning");
    }

    #[test]
    fn requests_that_cannot_be_fulfilled_are_rejected() {
        assert!(reserved("count: all, capabilities: [tpu]").contains("list CDI names"));
        assert!(reserved("count: 1, device_ids: [0], capabilities: [gpu]").contains("either"));
        assert!(convert("devices: [{source: a.com/b=c, target: /dev/c}]").contains("CDI specification"));
    }
}
