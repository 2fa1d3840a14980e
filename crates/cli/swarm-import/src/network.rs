//! Conversion of networks.

use crate::edit;
use crate::swarm_state::State;
use crate::view::{View, text};
use engine_json::NetworkCreate;
use model::{NetworkSpec, Subnet};
use serde_json::Value;

use crate::finding::Findings;
use crate::json::import_id;
use crate::{Action, Cluster, Kind, Level, Object};

/// Returns `true` for the networks `host` and `bridge`.
pub(crate) fn is_predefined(network: &crate::swarm_state::Object) -> bool {
    network.json.network_view().labels()["com.docker.swarm.predefined"].is_string()
}

pub(crate) fn uses_ingress(service_spec: &Value) -> bool {
    service_spec
        .spec_view()
        .endpoint_spec()
        .ports()
        .iter()
        .any(|port| port.port_view().publish_mode() != "host")
}

pub(crate) fn convert_all(state: &State, cluster: &Cluster) -> Vec<Object> {
    let networks = state.networks.iter().filter(|network| !is_predefined(network));
    let mut objects: Vec<Object> = networks.map(|network| convert(network, cluster)).collect();
    for existing in &cluster.networks {
        let Some(swarm_id) = import_id(existing) else { continue };
        let (id, name) = (existing.network_view().id(), existing.network_view().name());
        if objects.iter().all(|object| object.id != id)
            && objects.iter().any(|object| overlaps(&object.body, existing))
            && !is_used(existing, cluster)
        {
            objects.push(Object {
                kind: Kind::Network,
                swarm_id: swarm_id.into(),
                name: name.into(),
                action: Action::Remove,
                body: Value::Null,
                id: id.into(),
                version: 0,
                findings: Findings::default(),
            });
        }
    }
    objects
}

fn convert(network: &crate::swarm_state::Object, cluster: &Cluster) -> Object {
    let mut findings = Findings::with_unknown_fields("network", network);
    let mut body = Value::Null;
    edit::Network(&mut body).set_scope("swarm");
    edit::Network(&mut body).copy_settings(network.json.network_view());
    edit::Network(&mut body).remove_option(NetworkSpec::VNI_OPTION);
    if matches!(body.network_view().driver(), "" | "overlay") {
        convert_mtu(&mut body, &mut findings);
    }
    edit::Spec(&mut body).set_label(label::IMPORT_ID.name, &network.id);
    let wanted = body.network_view();
    let existing = cluster.networks.iter().find(|it| {
        if wanted.ingress() { it.network_view().ingress() } else { it.network_view().name() == wanted.name() }
    });
    let action = existing.map_or(Action::Create, |existing| compare(&body, existing, cluster, &mut findings));
    let source = network.json.network_view().config_from_network();
    if action != Action::Keep && !source.is_empty() {
        edit::Network(&mut body).set_config_from(source);
        if cluster
            .networks
            .iter()
            .all(|it| it.network_view().name() != source || !it.network_view().config_only())
        {
            let message = format!(
                "ConfigFrom: first create {source} in Drover on each node, with network create --config-only"
            );
            findings.add(Level::Refused, &message);
        }
    }
    if action != Action::Keep || existing.and_then(import_id).is_some() {
        validate(&body, &mut findings);
    }
    let id = existing.map_or("", |existing| existing.network_view().id()).into();
    let (swarm_id, name) = (network.id.clone(), network.name().into());
    Object { kind: Kind::Network, swarm_id, name, action, body, id, version: 0, findings }
}

/// Docker takes the option for the MTU of the path between nodes, and Drover for that of the containers.
fn convert_mtu(body: &mut Value, findings: &mut Findings) {
    const VXLAN_OVERHEAD_BYTES: u32 = 50;
    let option = NetworkSpec::MTU_OPTION;
    let Ok(path_mtu) = text(&body.network_view().options()[option]).parse::<u32>() else { return };
    let mtu = path_mtu.saturating_sub(VXLAN_OVERHEAD_BYTES);
    edit::Network(body).set_option(option, &mtu.to_string());
    let message = format!(
        "Options.{option}: {path_mtu} becomes {mtu}, the MTU that its tasks have in Swarm: change it in compose files too"
    );
    findings.add(Level::Changed, &message);
}

fn validate(body: &Value, findings: &mut Findings) -> Option<()> {
    let request: NetworkCreate = findings.decode(body)?;
    let spec = findings.ok_or_refuse(NetworkSpec::try_from(request))?;
    findings.ok_or_refuse(spec.unsupported_reason().map_or(Ok(()), Err))?;
    for option in spec.ignored_options() {
        findings.add(Level::Ignored, &format!("Options.{option}: it has no effect on overlay networks"));
    }
    findings.ok_or_refuse(spec.validate())
}

/// Decides what happens to the counterpart of a network. A user may have created it, in place of one that is refused.
fn compare(wanted: &Value, existing: &Value, cluster: &Cluster, findings: &mut Findings) -> Action {
    if import_id(existing) == import_id(wanted) {
        return Action::Keep;
    }
    if existing.network_view().scope() != "swarm" {
        findings.add(Level::Refused, "this host has a local network of this name in Drover: remove it");
        return Action::Keep;
    }
    let is_ingress = wanted.network_view().ingress();
    let differences = differences(wanted, existing);
    let is_outdated = if is_ingress { !differences.is_empty() } else { import_id(existing).is_some() };
    if is_outdated && !is_used(existing, cluster) {
        return Action::Replace;
    }
    if !is_ingress {
        findings.add(Level::Warning, "Drover has another network of this name, which is used instead");
    }
    for setting in differences {
        let protects = setting == "Internal"
            || setting == NetworkSpec::ENCRYPTED_OPTION
                && existing.network_view().options()[setting].is_null();
        let level = if protects { Level::Refused } else { Level::Changed };
        findings.add(level, &format!("{setting} differs in the network that Drover has: remove that one"));
    }
    Action::Keep
}

fn differences<'a>(wanted: &'a Value, existing: &'a Value) -> Vec<&'a str> {
    let (new, old) = (wanted.network_view(), existing.network_view());
    let mut names = Vec::new();
    names.extend((new.internal() != old.internal()).then_some("Internal"));
    names.extend((new.attachable() != old.attachable()).then_some("Attachable"));
    names.extend((new.enable_ipv6() != old.enable_ipv6()).then_some("EnableIPv6"));
    names.extend((new.driver() != old.driver()).then_some("Driver"));
    names.extend((subnet(wanted) != subnet(existing)).then_some("Subnet"));
    for (name, _) in wanted
        .network_view()
        .options()
        .as_object()
        .into_iter()
        .flatten()
        .chain(existing.network_view().options().as_object().into_iter().flatten())
    {
        let (in_swarm, in_drover) =
            (&wanted.network_view().options()[name], &existing.network_view().options()[name]);
        let differs = match name.as_str() {
            // Each cluster assigns its own.
            NetworkSpec::VNI_OPTION => false,
            // Any value enables it.
            NetworkSpec::ENCRYPTED_OPTION => in_swarm.is_null() != in_drover.is_null(),
            _ => in_swarm != in_drover,
        };
        if differs && !names.contains(&name.as_str()) {
            names.push(name);
        }
    }
    names
}

fn subnet(network: &Value) -> Option<Subnet> {
    network.network_view().first_subnet().parse().ok()
}

fn overlaps(a: &Value, b: &Value) -> bool {
    subnet(a).zip(subnet(b)).is_some_and(|(a, b)| a.contains(b.base) || b.contains(a.base))
}

fn is_used(network: &Value, cluster: &Cluster) -> bool {
    cluster.services.iter().map(|service| service.object_view().spec().json()).any(|spec| {
        network.network_view().ingress() && uses_ingress(spec)
            || spec
                .spec_view()
                .task_template()
                .networks()
                .iter()
                .any(|attachment| attachment.attachment_view().target() == network.network_view().id())
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn network_with_the_same_name_is_compared_by_effect_in_both_directions() {
        let option = |name: &str, value: &str| json!({"Options": {name: value}});
        for (mut wanted, mut existing, expected) in [
            (option("encrypted", ""), option("encrypted", "true"), None),
            (json!({}), option(NetworkSpec::VNI_OPTION, "4097"), None),
            (json!({}), option(NetworkSpec::MTU_OPTION, "1300"), Some(Level::Changed)),
            (json!({}), option("encrypted", ""), Some(Level::Changed)),
            (json!({"Internal": true}), json!({}), Some(Level::Refused)),
            (json!({}), json!({"Internal": true}), Some(Level::Refused)),
        ] {
            wanted["Labels"][label::IMPORT_ID.name] = "id".into();
            existing["Scope"] = "swarm".into();
            let mut findings = Findings::default();

            compare(&wanted, &existing, &Cluster::default(), &mut findings);

            let difference = findings.list.iter().find(|it| it.message.contains("differs"));
            assert_eq!(difference.map(|it| it.level), expected, "{wanted} {existing}");
        }
    }
}
