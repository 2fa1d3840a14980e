//! The limits of users with the role `deploy`: the objects of their stacks, without access to the hosts.

use control::find;
use engine_json::{DryRunRequest, Labels, NetworkCreate, SecretSpec, ServiceSpec, container_id, decode};
use http::Method;
use model::{
    AppArmor, ContainerSpec, MountKind, PredefinedNetwork, STACK_LABEL, Seccomp, SecretKind, TaskSpec, User,
    cdi_devices, host_devices, is_privileged,
};
use percent_encoding::percent_decode_str;
use route::Host;
use serde::Deserialize;
use store::View;

use crate::error::{ApiError, Status};
use crate::forward::find_task;

/// The objects that a user may change.
pub(crate) struct DeployScope<'a> {
    pub view: &'a View,
    pub user: &'a User,
}

/// The field of an exec process that matters here.
#[derive(Deserialize, Default)]
#[serde(rename_all = "PascalCase", default)]
struct ExecRequest {
    privileged: bool,
}

impl DeployScope<'_> {
    /// Returns `true` for requests whose body has to be checked.
    pub fn depends_on_body(method: &Method, path: &str) -> bool {
        let kinds = ["/services/", "/secrets/", "/configs/", "/networks/create", "/drover/forecast"];
        *method == Method::POST
            && (kinds.iter().any(|start| path.starts_with(start)) || path.ends_with("/exec"))
    }

    /// Refuses a request that changes objects of other stacks, or that would give access to a host. Returns the path
    /// with the complete id of the object: a name or the start of an id could stand for another one on this host.
    pub fn check(&self, path: &str, body: &[u8]) -> Result<String, ApiError> {
        let segments: Vec<String> = path
            .trim_start_matches('/')
            .split('/')
            .map(|segment| percent_decode_str(segment).decode_utf8_lossy().into_owned())
            .collect();
        let segments: Vec<&str> = segments.iter().map(String::as_str).collect();
        let (kind, id, rest) = match segments.as_slice() {
            ["drover", "forecast"] => return self.check_dry_run(decode(body)?).map(|()| path.to_owned()),
            [kind, id, rest @ ..] if *id != "create" => (*kind, *id, rest),
            ["services", "create"] => return self.check_service(decode(body)?).map(|()| path.to_owned()),
            ["secrets" | "configs", "create"] => {
                self.check_labels(&decode::<SecretSpec>(body)?.labels)?;
                return Ok(path.to_owned());
            }
            ["networks", "create"] => return self.check_network(&decode(body)?).map(|()| path.to_owned()),
            _ => return Ok(path.to_owned()),
        };
        let is_update = rest == ["update"];
        let id = match kind {
            "services" => {
                let service = find::service(self.view, id)?;
                self.check_labels(&service.spec.labels)?;
                if is_update {
                    self.check_service(decode(body)?)?;
                }
                service.id.to_string()
            }
            "secrets" | "configs" => {
                let kind = if kind == "secrets" { SecretKind::Secret } else { SecretKind::Config };
                let secret = find::secret(self.view, kind, id)?;
                self.check_labels(&secret.spec.labels)?;
                if is_update {
                    self.check_labels(&decode::<SecretSpec>(body)?.labels)?;
                }
                secret.id.to_string()
            }
            "networks" => {
                let network = find::network(self.view, id)?;
                self.check_labels(&network.spec.labels)?;
                network.id.to_string()
            }
            "containers" => {
                if rest == ["exec"] && decode::<ExecRequest>(body)?.privileged {
                    return Err(refuse("starts a privileged process"));
                }
                self.check_container(id)?
            }
            // The id of an exec process is known to whoever has created it.
            _ => return Ok(path.to_owned()),
        };
        Ok([&["", kind, &id], rest].concat().join("/"))
    }

    /// Returns `true` if an object with these labels belongs to the user's stacks.
    pub fn includes(&self, labels: &Labels) -> bool {
        self.user.may_change(labels.get(STACK_LABEL).map(String::as_str))
    }

    fn check_labels(&self, labels: &Labels) -> Result<(), ApiError> {
        if self.includes(labels) {
            return Ok(());
        }
        let object = match labels.get(STACK_LABEL) {
            Some(stack) => format!("concerns the stack {stack}"),
            None => "concerns an object outside of all stacks".to_owned(),
        };
        Err(refuse(&format!("{object}; the user may change {}", self.user.stacks.join(", "))))
    }

    /// Checks access to a container, which must belong to a task. Returns its id.
    fn check_container(&self, name: &str) -> Result<String, ApiError> {
        let task = find_task(self.view, name);
        let found = task.and_then(|task| Some((task, self.view.spec(task.spec_id())?)));
        let (task, spec) = found.ok_or_else(|| refuse("concerns a container outside of all services"))?;
        self.check_labels(&spec.service_labels)?;
        check_host_access(&spec.task)?;
        Ok(container_id(task.id))
    }

    /// Refuses a dry run if its changes would be refused, so that no stack is deployed in part.
    fn check_dry_run(&self, request: DryRunRequest) -> Result<(), ApiError> {
        request.networks.iter().try_for_each(|network| self.check_network(network))?;
        request.services.into_iter().try_for_each(|service| self.check_service(service))
    }

    fn check_network(&self, network: &NetworkCreate) -> Result<(), ApiError> {
        if network.driver != "overlay" {
            return Err(refuse("creates a network of the host: use the driver overlay"));
        }
        self.check_labels(&network.labels)
    }

    fn check_service(&self, spec: ServiceSpec) -> Result<(), ApiError> {
        let mut spec = model::ServiceSpec::try_from(spec)?;
        self.check_labels(&spec.labels)?;
        spec.endpoint.route_format = control::label_format(self.view, &spec, None);
        self.check_routes(&spec)?;
        check_host_access(&spec.task)?;
        for attachment in &spec.task.networks {
            let target = &attachment.target;
            if PredefinedNetwork::find(target) == Some(PredefinedNetwork::Host) {
                return Err(refuse("uses the network of the host"));
            }
            // Networks outside of all stacks are shared, for example with a proxy.
            if let Ok(network) = find::network(self.view, target)
                && network.spec.labels.contains_key(STACK_LABEL)
            {
                self.check_labels(&network.spec.labels)?;
            }
        }
        self.check_storage(&spec.labels, &spec.task.container)
    }

    /// Refuses new routes that could take requests of other stacks, and their certificates. Secrets outside of all stacks
    /// are shared for this purpose, in which the user cannot read them.
    fn check_routes(&self, spec: &model::ServiceSpec) -> Result<(), ApiError> {
        for (_, secret) in
            self.view.route_secrets(spec).filter(|(_, it)| it.spec.labels.contains_key(STACK_LABEL))
        {
            self.check_labels(&secret.spec.labels)?;
        }
        let own = self.view.service_by_name(&spec.name).filter(|service| self.includes(&service.spec.labels));
        let present = own.map(|service| service.spec.routes()).unwrap_or_default();
        let mut added = spec.routes();
        added.retain(|route| {
            !present
                .iter()
                .any(|it| (it.scheme, &it.host, &it.path) == (route.scheme, &route.host, &route.path))
        });
        if added.is_empty() {
            return Ok(());
        }
        for other in self.view.services().filter(|service| !self.includes(&service.spec.labels)) {
            for taken in other.spec.routes() {
                // A route for all other hosts reserves none of them.
                let overlaps = |host: &Host| {
                    *host == taken.host || taken.host.as_str() != Host::ANY && host.overlaps(&taken.host)
                };
                if let Some(route) = added.iter().find(|route| overlaps(&route.host)) {
                    return Err(refuse(&format!(
                        "has the route {route}, whose host belongs to the service {}",
                        other.spec.name
                    )));
                }
            }
        }
        Ok(())
    }

    /// Checks that secrets, configs and volumes belong to the user's stacks.
    fn check_storage(&self, labels: &Labels, container: &ContainerSpec) -> Result<(), ApiError> {
        for mount in &container.secrets {
            if let Some(secret) = self.view.secret(mount.id) {
                self.check_labels(&secret.spec.labels)?;
            }
        }
        if self.user.stacks.is_empty() {
            return Ok(());
        }
        let prefix = labels.get(STACK_LABEL).map(|stack| format!("{stack}_")).unwrap_or_default();
        let volumes = container.mounts.iter().filter(|mount| matches!(mount.kind, MountKind::Volume(_)));
        for name in volumes.map(|mount| &mount.source).filter(|name| !name.is_empty()) {
            if !name.starts_with(&prefix) {
                return Err(refuse(&format!(
                    "uses the volume {name}, whose name does not start with {prefix}"
                )));
            }
            // The name of another stack can begin with the prefix too.
            let stacks = self.view.services().filter_map(|service| service.spec.labels.get(STACK_LABEL));
            let is_owner = |stack: &&String| {
                name.strip_prefix(stack.as_str()).is_some_and(|rest| rest.starts_with('_'))
                    && !self.user.may_change(Some(stack))
            };
            if let Some(stack) = stacks.into_iter().find(is_owner) {
                return Err(refuse(&format!("uses the volume {name}, which belongs to the stack {stack}")));
            }
        }
        Ok(())
    }
}

/// Refuses containers with which a user could become root on their node.
fn check_host_access(task: &TaskSpec) -> Result<(), ApiError> {
    let container = &task.container;
    let privileges = container.privileges.clone().unwrap_or_default();
    let has_devices = !host_devices(&container.labels).is_ok_and(|devices| devices.is_empty())
        || !cdi_devices(&container.labels).is_empty();
    let mounts_host = container.mounts.iter().any(|mount| match &mount.kind {
        MountKind::Bind(_) => true,
        // The options can name a path of the host.
        MountKind::Volume(volume) => volume.driver.as_ref().is_some_and(|(_, options)| !options.is_empty()),
        MountKind::Tmpfs(_) | MountKind::Image { .. } => false,
    });
    let reasons = [
        (mounts_host, "mounts files of the host, or a volume with options"),
        (is_privileged(&container.labels) || has_devices, "has a privileged container or devices"),
        (!container.capability_add.is_empty(), "adds capabilities"),
        (
            !matches!(privileges.seccomp, None | Some(Seccomp::Default))
                || privileges.app_armor == Some(AppArmor::Disabled),
            "weakens the security profile",
        ),
    ];
    match reasons.into_iter().find(|(is_refused, _)| *is_refused) {
        Some((_, reason)) => Err(refuse(reason)),
        None => Ok(()),
    }
}

fn refuse(reason: &str) -> ApiError {
    ApiError::new(Status::Forbidden, format!("the role deploy does not allow this request: it {reason}"))
}

#[cfg(test)]
mod tests {
    use model::{Timestamp, UserRole};
    use serde_json::{Value, json};
    use testkit::notation;

    use super::*;

    fn user(stacks: &[&str]) -> User {
        User {
            role: UserRole::Deploy,
            stacks: stacks.iter().map(|stack| (*stack).to_owned()).collect(),
            certificate_digest: Vec::new(),
            created_at: Timestamp(0),
            expires_at: Timestamp(0),
        }
    }

    fn service(stack: &str, container: &Value) -> Value {
        let mut container = container.clone();
        container["Image"] = "img".into();
        json!({
            "Name": "web",
            "Labels": { (STACK_LABEL): stack },
            "TaskTemplate": { "ContainerSpec": container },
        })
    }

    fn refusal(stacks: &[&str], path: &str, body: &Value) -> String {
        let view = notation::parse("node a | net back | other : 1→a running");
        let user = user(stacks);
        let scope = DeployScope { view: &view, user: &user };
        let checked = scope.check(path, body.to_string().as_bytes());
        checked.map_or_else(|error| error.message, |_| String::new())
    }

    #[test]
    fn only_objects_of_the_stacks_are_changed() {
        let create = |stack: &str| refusal(&["shop*"], "/services/create", &service(stack, &json!({})));
        assert_eq!(create("shop_test"), "");
        assert!(create("other").contains("concerns the stack other; the user may change shop*"));

        for (path, body) in [
            ("/services/other/update", service("shop", &json!({}))),
            ("/containers/other.1/exec", json!({})),
            ("/containers/unknown/exec", json!({})),
            ("/secrets/create", json!({ "Name": "a" })),
            ("/drover/forecast", json!({ "Networks": [{ "Name": "a", "Driver": "overlay" }] })),
            ("/networks/create", json!({ "Name": "a", "Driver": "overlay" })),
        ] {
            assert!(refusal(&["shop"], path, &body).contains("outside of all"), "{path}");
            let is_unknown = path.contains("unknown");
            assert_eq!(refusal(&[], path, &body).is_empty(), !is_unknown, "{path}");
        }
        assert!(
            refusal(&[], "/networks/create", &json!({ "Name": "a", "Driver": "bridge" })).contains("overlay")
        );
    }

    #[test]
    fn hosts_of_other_stacks_cannot_be_routed() {
        let mut view = notation::parse("bank stack=bank");
        let mut bank = (**view.services().next().unwrap()).clone();
        bank.spec
            .labels
            .insert("drover.route".into(), "https://bank.test http://*.wild.test http://*".into());
        bank.spec.endpoint.route_format = Some(model::LabelFormat::Drover);
        view.apply(view.index() + 1, Timestamp(0), [store::Change::Put(bank.into())]).unwrap();
        let user = user(&["shop"]);

        for (url, is_allowed) in [
            ("https://shop.test", true),
            ("http://bank.test/login", false),
            ("a.wild.test", false),
            ("http://*/x", false),
        ] {
            let mut body = service("shop", &json!({}));
            body["Labels"]["drover.route"] = url.into();

            let checked = DeployScope { view: &view, user: &user }
                .check("/services/create", body.to_string().as_bytes());

            assert_eq!(checked.is_ok(), is_allowed, "{url}");
        }
    }

    #[test]
    fn objects_are_named_by_their_complete_ids() {
        let view = notation::parse("node a | other : 1→a running");
        let user = user(&[]);
        let scope = DeployScope { view: &view, user: &user };
        let path = |path: &str| scope.check(path, b"{}").unwrap();
        let (service, task) = (view.services().next().unwrap().id, view.tasks().next().unwrap().id);

        let container = container_id(task);
        assert_eq!(path("/containers/other.1/exec"), format!("/containers/{container}/exec"));
        assert_eq!(
            path(&format!("/containers/{}/archive", &container[..4])),
            format!("/containers/{container}/archive")
        );
        let removed = scope.check("/services/other", b"").unwrap();
        assert_eq!(removed, format!("/services/{service}"));
        assert_eq!(path("/exec/abc/start"), "/exec/abc/start");
    }

    #[test]
    fn services_get_no_access_to_hosts() {
        let mount = |mount: Value| json!({ "Mounts": [mount] });
        for container in [
            mount(json!({ "Type": "bind", "Source": "/", "Target": "/host" })),
            mount(json!({
                "Type": "volume", "Source": "shop_a", "Target": "/host",
                "VolumeOptions": { "DriverConfig": { "Name": "local", "Options": { "device": "/", "o": "bind" } } },
            })),
            json!({ "Labels": { "drover.privileged": "true" } }),
            json!({ "Labels": { "drover.devices": "/dev/sda" } }),
            json!({ "Labels": { "drover.devices": "nvidia.com/gpu=all" } }),
            json!({ "CapabilityAdd": ["CAP_SYS_ADMIN"] }),
            json!({ "Privileges": { "Seccomp": { "Mode": "unconfined" } } }),
            json!({ "Privileges": { "AppArmor": { "Mode": "disabled" } } }),
        ] {
            for stacks in [&["shop"][..], &[]] {
                let message = refusal(stacks, "/services/create", &service("shop", &container));
                assert!(message.starts_with("the role deploy does not allow"), "{container}: {message}");
            }
        }
        let volume = |name: &str| {
            let mount = mount(json!({ "Type": "volume", "Source": name, "Target": "/data" }));
            refusal(&["shop"], "/services/create", &service("shop", &mount))
        };
        assert_eq!(volume("shop_data"), "");
        assert!(volume("other_data").contains("does not start with shop_"));
        let exec = refusal(&[], "/containers/other.1/exec", &json!({ "Privileged": true }));
        assert!(exec.contains("privileged process"), "{exec}");
    }

    #[test]
    fn volumes_of_stacks_with_a_longer_name_are_refused() {
        let view = notation::parse("db stack=shop_x");
        let user = user(&["shop"]);
        let scope = DeployScope { view: &view, user: &user };
        let check = |volume: &str| {
            let mount = json!({ "Mounts": [{ "Type": "volume", "Source": volume, "Target": "/data" }] });
            scope.check("/services/create", service("shop", &mount).to_string().as_bytes())
        };

        assert!(check("shop_data").is_ok());
        assert!(check("shop_x_data").unwrap_err().message.contains("belongs to the stack shop_x"));
    }

    #[test]
    fn network_of_the_host_is_refused() {
        let mut spec = service("shop", &json!({}));
        spec["TaskTemplate"]["Networks"] = json!([{ "Target": "host" }]);
        assert!(refusal(&["shop"], "/services/create", &spec).contains("network of the host"));

        spec["TaskTemplate"]["Networks"] = json!([{ "Target": "back" }]);
        assert_eq!(refusal(&["shop"], "/services/create", &spec), "");
    }
}
