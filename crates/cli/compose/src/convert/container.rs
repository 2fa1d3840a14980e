//! Conversion of a service to the spec of its containers.

use engine_json::{
    AppArmor, ContainerSpec, DnsConfig, Driver, Healthcheck, Labels, Privileges, Seccomp, Ulimit,
};
use flags::text::capability;
use image_reference::familiar;
use model::LogDriver;

use super::{Namespace, device, mount};
use crate::location::Problem;
use crate::yaml::Node;

pub(super) fn container(
    image: &str,
    node: &Node,
    namespace: &Namespace<'_>,
) -> Result<ContainerSpec, Problem> {
    let mut capability_add = capabilities(node, "cap_add");
    let mut capability_drop = capabilities(node, "cap_drop");
    // Capabilities that are added explicitly stay, even if all others are dropped.
    capability_drop.retain(|name| !capability_add.contains(name));
    capability_add.sort();
    capability_drop.sort();
    Ok(ContainerSpec {
        image: familiar(image),
        labels: labels(node, namespace)?,
        command: entrypoint(node),
        args: node.words_of("command"),
        hostname: node.text_of("hostname"),
        env: environment(node)?,
        dir: node.text_of("working_dir"),
        user: node.text_of("user"),
        groups: node.words_of("group_add"),
        privileges: Some(privileges(node)?),
        init: node.read("init", Node::boolean)?,
        stop_signal: node.text_of("stop_signal"),
        tty: node.read("tty", Node::boolean)?.unwrap_or(false),
        open_stdin: node.read("stdin_open", Node::boolean)?.unwrap_or(false),
        read_only: node.read("read_only", Node::boolean)?.unwrap_or(false),
        mounts: mount::all(node, namespace)?,
        stop_grace_period: node.read("stop_grace_period", Node::duration)?,
        healthcheck: node.read("healthcheck", healthcheck)?,
        hosts: hosts(node),
        dns_config: dns(node),
        sysctls: node.labels_of("sysctls"),
        capability_add,
        capability_drop,
        ulimits: ulimits(node)?,
        oom_score_adj: node.read("oom_score_adj", Node::number)?.unwrap_or(0),
        ..ContainerSpec::default()
    })
}

/// Returns the entry point. In a spec, an empty list means that of the image, and one empty word means none. That also
/// discards the command of the image, so that the service needs its own.
fn entrypoint(node: &Node) -> Vec<String> {
    match node.get("entrypoint").map(Node::words) {
        Some(words) if words.is_empty() && !node.items_of("command").is_empty() => vec![String::new()],
        words => words.unwrap_or_default(),
    }
}

pub(super) fn log_driver(node: &Node) -> Result<Option<Driver>, Problem> {
    let Some(logging) = node.get("logging") else { return Ok(None) };
    let name = logging.text_of("driver");
    if !name.is_empty() && !LogDriver::NAMES.contains(&name.as_str()) {
        let (driver, names) = (logging.get("driver").unwrap_or(logging), LogDriver::NAMES.join(", "));
        return Err(driver.problem(format!("there is no log driver {name:?}: use one of {names}")));
    }
    Ok(Some(Driver { name, options: logging.labels_of("options") }))
}

fn labels(node: &Node, namespace: &Namespace<'_>) -> Result<Labels, Problem> {
    let mut labels = namespace.labeled(node.labels_of("labels"));
    let devices = device::devices(node)?;
    if !devices.is_empty() {
        labels.insert(label::DEVICES.name.into(), devices.join(","));
    }
    if node.read("privileged", Node::boolean)?.unwrap_or(false) {
        labels.insert(label::PRIVILEGED.name.into(), "true".into());
    }
    if let Some(mask) = node.read("umask", Node::mode)? {
        labels.insert(label::UMASK.name.into(), format!("{mask:04o}"));
    }
    Ok(labels)
}

fn capabilities(node: &Node, key: &str) -> Vec<String> {
    node.words_of(key).iter().map(|name| capability(name)).collect()
}

/// Returns the environment variables sorted by name; one without a value is only named.
fn environment(node: &Node) -> Result<Vec<String>, Problem> {
    let variables = node.get("environment").and_then(Node::fields);
    if let Some((name, entry)) = variables.into_iter().flatten().find(|(name, _)| name.ends_with(' ')) {
        return Err(entry
            .at
            .problem(format!("the name of the variable {name:?} ends with a space: remove it")));
    }
    let format_variable = |(name, node): (&String, &Node)| match node.as_text() {
        Some(value) => format!("{name}={value}"),
        None => name.clone(),
    };
    Ok(variables.into_iter().flatten().map(|(name, entry)| format_variable((name, &entry.node))).collect())
}

fn hosts(node: &Node) -> Vec<String> {
    let hosts = node.get("extra_hosts").and_then(Node::fields);
    let lines = |name: &str, addresses: &Node| -> Vec<String> {
        addresses.words().iter().map(|address| format!("{address} {name}")).collect()
    };
    hosts.into_iter().flatten().flat_map(|(name, entry)| lines(name, &entry.node)).collect()
}

fn dns(node: &Node) -> Option<DnsConfig> {
    let [nameservers, search, options] = ["dns", "dns_search", "dns_opt"].map(|key| node.words_of(key));
    let config = DnsConfig { nameservers, search, options };
    (config != DnsConfig::default()).then_some(config)
}

fn healthcheck(node: &Node) -> Result<Healthcheck, Problem> {
    let test = node.words_of("test");
    if node.read("disable", Node::boolean)?.unwrap_or(false) {
        return Ok(Healthcheck { test: vec!["NONE".into()], ..Healthcheck::default() });
    }
    if let Some(first) = test.first().filter(|word| !matches!(word.as_str(), "NONE" | "CMD" | "CMD-SHELL")) {
        return Err(node.problem(format!("a `test` begins with CMD, CMD-SHELL or NONE, not with {first:?}")));
    }
    let duration = |key| Ok::<_, Problem>(node.read(key, Node::duration)?.unwrap_or(0));
    Ok(Healthcheck {
        test,
        interval: duration("interval")?,
        timeout: duration("timeout")?,
        start_period: duration("start_period")?,
        start_interval: duration("start_interval")?,
        retries: node.read("retries", Node::number)?.unwrap_or(0),
    })
}

pub(super) fn ulimits(node: &Node) -> Result<Vec<Ulimit>, Problem> {
    let limits = node.get("ulimits").and_then(Node::fields);
    let parse_ulimit = |(name, limit): (&String, &Node)| {
        limits_of(limit).map(|(soft, hard)| Ulimit { name: name.clone(), soft, hard })
    };
    limits.into_iter().flatten().map(|(name, entry)| parse_ulimit((name, &entry.node))).collect()
}

/// Returns the soft and the hard value of a limit; one alone stands for both.
pub(crate) fn limits_of(limit: &Node) -> Result<(i64, i64), Problem> {
    let (soft, hard) = (limit.read("soft", Node::number)?, limit.read("hard", Node::number)?);
    soft.or(hard)
        .zip(hard.or(soft))
        .ok_or_else(|| limit.problem("a limit needs a number, or `soft` and `hard`"))
}

fn privileges(node: &Node) -> Result<Privileges, Problem> {
    let mut privileges = Privileges::default();
    for option in node.items_of("security_opt") {
        let text = option.as_text().unwrap_or_default();
        match text.replace('=', ":").as_str() {
            "no-new-privileges" | "no-new-privileges:true" => privileges.no_new_privileges = true,
            "no-new-privileges:false" => privileges.no_new_privileges = false,
            "seccomp:unconfined" => {
                privileges.seccomp = Some(Seccomp { mode: "unconfined".into(), ..Seccomp::default() });
            }
            "apparmor:unconfined" => privileges.app_armor = Some(AppArmor { mode: "disabled".into() }),
            "apparmor:docker-default" => privileges.app_armor = Some(AppArmor { mode: "default".into() }),
            // Containers have no SELinux labels anyway.
            "label:disable" => {}
            _ => {
                return Err(option.problem(format!(
                    "unsupported security option {text:?}: there are no-new-privileges, seccomp=unconfined, \
                     apparmor=unconfined, apparmor=docker-default and label=disable"
                )));
            }
        }
    }
    Ok(privileges)
}

#[cfg(test)]
mod tests {
    use crate::fixture::stack;

    #[test]
    fn default_apparmor_profile_and_disabled_labels_are_accepted() {
        let file = "services: {a: {image: x, security_opt: ['label:disable', apparmor=docker-default]}}";

        let stack = stack(&[("compose.yaml", file)]).unwrap();

        let spec = serde_json::to_value(&stack.services[0].spec).unwrap();
        assert_eq!(spec["TaskTemplate"]["ContainerSpec"]["Privileges"]["AppArmor"]["Mode"], "default");
    }
}
