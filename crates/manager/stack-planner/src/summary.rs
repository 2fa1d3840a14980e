//! What a deployment changes, in the terms of the compose file. Values of variables are never shown, since the output of a
//! pipeline is often public.

use std::collections::{BTreeMap, BTreeSet};

use engine_json::{ServiceLabels, ServiceSpec};
use format::escape;
use route::LabelFormat;

use crate::planner::Planner;
use crate::services::ServiceChange;

impl Planner<'_> {
    pub(crate) fn summarize(&mut self, change: &ServiceChange<'_>) {
        let (current, spec) = (change.current_spec(), &change.spec);
        if current.is_none_or(|current| current.image() != spec.image()) {
            self.warn_of_foreign_build(change);
        }
        // The first deployment changes nothing that has run.
        if change.is_written() && !self.current.services.is_empty() {
            let builder = self.builder_of(spec.image());
            self.output.changes.extend(changes(current, spec, builder.as_deref()));
        }
        let now_seconds = engine_json::Time::from(self.observed.now).nanoseconds() / 1_000_000_000;
        let next_runs = |spec: &ServiceSpec| {
            ServiceLabels::from(spec.labels.clone()).extensions().schedule.preview(now_seconds)
        };
        if let Some(text) = next_runs(spec).filter(|text| current.and_then(next_runs).as_ref() != Some(text))
        {
            self.output.schedules.push(format!("service {}: {text}", spec.name));
        }
    }
}

/// Returns a line for each kind of setting that differs. A new service has no `current` spec, and only its entry points are named.
fn changes(current: Option<&ServiceSpec>, spec: &ServiceSpec, builder: Option<&str>) -> Vec<String> {
    let mut kinds: Vec<(&str, Settings)> = vec![("routes", routes), ("public ports", public_ports)];
    let mut lines = Vec::new();
    if let Some(current) = current {
        kinds.splice(0..0, [("variables", variables as Settings), ("secrets and configs", files)]);
        let [old, new] = [current, spec].map(|spec| abbreviated(spec.image()));
        let origin = builder.map(|node| format!(", built on {node}")).unwrap_or_default();
        lines.extend((old != new).then(|| format!("image: {old} → {new}{origin}")));
    }
    for (kind, read) in kinds {
        let (old, new) = (current.map(read).unwrap_or_default(), read(spec));
        let describe = |name: &String| match (old.get(name), new.get(name)) {
            (None, _) => Some(format!("{name} added")),
            (_, None) => Some(format!("{name} removed")),
            (old, new) => (old != new).then(|| format!("{name} changed")),
        };
        let names: BTreeSet<&String> = old.keys().chain(new.keys()).collect();
        let items: Vec<String> = names.into_iter().filter_map(describe).collect();
        lines.extend((!items.is_empty()).then(|| format!("{kind}: {}", items.join(", "))));
    }
    lines.iter().map(|line| escape::line(&format!("{}: {line}", spec.name)).into_owned()).collect()
}

/// Describes a new service, so that its plan shows what the file has missed.
pub(crate) fn settings(spec: &ServiceSpec) -> Vec<String> {
    let mut lines = vec![format!("image: {}", abbreviated(spec.image()))];
    for (kind, read) in [("routes", routes as Settings), ("ports", ports), ("volumes", volumes)] {
        let items: Vec<String> = read(spec).into_keys().collect();
        lines.extend((!items.is_empty()).then(|| format!("{kind}: {}", items.join(", "))));
    }
    lines.iter().map(|line| escape::line(line).into_owned()).collect()
}

/// Reads the values of one kind of setting, by their names.
type Settings = fn(&ServiceSpec) -> BTreeMap<String, String>;

fn variables(spec: &ServiceSpec) -> BTreeMap<String, String> {
    let all = spec.task_template.container_spec.iter().flat_map(|container| &container.env);
    all.map(|text| (text.split('=').next().unwrap_or_default().to_owned(), text.clone())).collect()
}

/// A new content has another name in the cluster, and the same one in the container.
fn files(spec: &ServiceSpec) -> BTreeMap<String, String> {
    let Some(container) = &spec.task_template.container_spec else { return BTreeMap::new() };
    let secrets = container.secrets.iter().map(|secret| (&secret.file, &secret.secret_name));
    let configs = container.configs.iter().map(|config| (&config.file, &config.config_name));
    secrets
        .chain(configs)
        .filter_map(|(file, name)| Some((file.as_ref()?.name.clone(), name.clone())))
        .collect()
}

fn routes(spec: &ServiceSpec) -> BTreeMap<String, String> {
    let Ok(mut spec) = model::ServiceSpec::try_from(spec.clone()) else { return BTreeMap::new() };
    // Whether the labels of Traefik count depends on the cluster.
    spec.endpoint.route_format =
        LabelFormat::detect(&spec.labels).filter(|format| *format == LabelFormat::Drover);
    spec.routes().iter().map(|route| (route.to_string(), format!("{route:?}"))).collect()
}

fn public_ports(spec: &ServiceSpec) -> BTreeMap<String, String> {
    let Ok(spec) = model::ServiceSpec::try_from(spec.clone()) else { return BTreeMap::new() };
    let public = spec.ports_with_host_ips().filter(|port| !port.is_restricted());
    public.map(|port| (port.to_string(), String::new())).collect()
}

fn ports(spec: &ServiceSpec) -> BTreeMap<String, String> {
    let Ok(spec) = model::ServiceSpec::try_from(spec.clone()) else { return BTreeMap::new() };
    spec.ports_with_host_ips().map(|port| (port.to_string(), String::new())).collect()
}

fn volumes(spec: &ServiceSpec) -> BTreeMap<String, String> {
    let mounts = spec.task_template.container_spec.iter().flat_map(|container| &container.mounts);
    let stored =
        mounts.filter(|mount| matches!(mount.kind.as_str(), "volume" | "bind") && !mount.source.is_empty());
    stored.map(|mount| (format!("{}:{}", mount.source, mount.target), String::new())).collect()
}

fn abbreviated(image: &str) -> String {
    match image.split_once("@sha256:") {
        Some((name, hex)) => format!("{name}@{}", hex.get(..format::SHORT_ID_LENGTH).unwrap_or(hex)),
        None => image.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn spec(image: &str, env: &[&str], secret: &str, host: &str, port: u16) -> ServiceSpec {
        let secrets = [
            json!({"SecretID": "0".repeat(25), "SecretName": secret, "File": {"Name": "key", "UID": "0", "GID": "0"}}),
        ];
        let spec = json!({
            "Name": "web",
            "Labels": {"drover.route": format!("http://{host}")},
            "TaskTemplate": {"ContainerSpec": {"Image": image, "Env": env, "Secrets": secrets}},
            "EndpointSpec": {"Ports": [{"TargetPort": 80, "PublishedPort": port}]},
        });
        serde_json::from_value(spec).unwrap()
    }

    #[test]
    fn new_service_shows_its_image_routes_ports_and_volumes() {
        let mut spec = spec("app:1", &["KEY=live"], "key", "shop.test", 8080);
        let mounts = json!([{"Type": "volume", "Source": "data", "Target": "/data"}, {"Type": "tmpfs", "Target": "/t"}]);
        spec.task_template.container_spec.as_mut().unwrap().mounts = serde_json::from_value(mounts).unwrap();

        let lines = settings(&spec);

        assert_eq!(
            lines,
            ["image: app:1", "routes: http://shop.test", "ports: 8080:80/tcp", "volumes: data:/data"]
        );
    }

    #[test]
    fn stale_checkout_shows_all_that_it_replaces_but_no_values() {
        let running = spec("app:2", &["KEY=live", "MAIL=on", "SAME=1"], "key.2", "shop.test", 8080);
        let stale = spec("app:1", &["DEBUG=1", "KEY=test", "SAME=1"], "key", "localhost", 8081);

        let lines = changes(Some(&running), &stale, Some("m1"));

        let expected = [
            "web: image: app:2 → app:1, built on m1",
            "web: variables: DEBUG added, KEY changed, MAIL removed",
            "web: secrets and configs: key changed",
            "web: routes: http://localhost added, http://shop.test removed",
            "web: public ports: 8080:80/tcp removed, 8081:80/tcp added",
        ];
        assert_eq!(lines, expected);
        assert!(changes(Some(&running), &running, None).is_empty());
    }
}
