//! Omitted settings of updates in the Engine API. Clients can read what applies, and do not store that by sending it back.

use engine_json::{ServiceSpec, UpdateConfig};
use http::{HeaderMap, header};
use model::Service;
use store::View;

use super::service_overrides::is_own_client;

/// Replaces the configurations of updates and rollbacks by what applies, for `insertDefaults=true`.
pub(super) fn insert(view: &View, service: &Service, spec: &mut ServiceSpec) {
    if !service.spec.mode.is_job() {
        [spec.update_config, spec.rollback_config] = applied(view, service).map(Some);
    }
}

/// Restores what the stored spec omits in one that a client has read and sent back.
pub(super) fn keep_omitted(view: &View, service: &Service, headers: &HeaderMap, sent: &mut ServiceSpec) {
    let is_docker =
        headers.get(header::USER_AGENT).is_some_and(|it| it.as_bytes().starts_with(b"Docker-Client/"));
    // The command lines read a spec without defaults, so that equal values are those of their users.
    let may_have_read_defaults = !is_docker && !is_own_client(headers);
    let [update, rollback] = applied(view, service).map(|config| may_have_read_defaults.then_some(config));
    let stored = service.requested_spec();
    restore(&mut sent.update_config, stored.update.as_ref(), update);
    restore(&mut sent.rollback_config, stored.rollback.as_ref(), rollback);
}

fn applied(view: &View, service: &Service) -> [UpdateConfig; 2] {
    let defaults = service.rollout_defaults().or_else(|| orchestrator::update_defaults(view, service));
    let spec = service.requested_spec();
    [spec.update_policy(defaults), spec.rollback_policy(defaults)].map(UpdateConfig::from)
}

/// `shown` is the configuration with its defaults, if the client may have read that.
fn restore(
    sent: &mut Option<UpdateConfig>,
    stored: Option<&model::UpdateConfig>,
    shown: Option<UpdateConfig>,
) {
    let Some(config) = sent else { return };
    // Most clients drop the field that they do not know.
    let default_parallelism = config.default_parallelism;
    if shown.is_some_and(|shown| *config == UpdateConfig { default_parallelism, ..shown }) {
        *sent = stored.map(UpdateConfig::from);
    } else if stored.is_some_and(|stored| stored.parallelism.is_none()) {
        config.default_parallelism.get_or_insert(true);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns whether the stored configurations are unchanged after a client has read, edited and sent them.
    fn is_unchanged(words: &str, agent: &'static str, edit: fn(&View, &Service, &mut ServiceSpec)) -> bool {
        let view = testkit::notation::parse(&format!("web defaults publish=80:80 {words}"));
        let service = view.service_by_name("web").unwrap();
        let mut spec = ServiceSpec::from(&service.spec);
        edit(&view, service, &mut spec);
        let headers = HeaderMap::from_iter([(header::USER_AGENT, http::HeaderValue::from_static(agent))]);

        keep_omitted(&view, service, &headers, &mut spec);

        let configs = [spec.update_config, spec.rollback_config];
        let sent = configs.map(|config| config.map(|it| model::UpdateConfig::try_from(it).unwrap()));
        sent == [service.spec.update.clone(), service.spec.rollback.clone()]
    }

    #[test]
    fn docker_keeps_an_omitted_parallelism_unless_it_sends_another_number() {
        let docker = |edit| is_unchanged("monitor=2s", "Docker-Client/28", edit);

        assert!(docker(|_, _, spec| spec.update_config.as_mut().unwrap().default_parallelism = None));
        assert!(!docker(|_, _, spec| spec.update_config.as_mut().unwrap().parallelism = 0));
    }

    #[test]
    fn defaults_that_a_program_has_read_are_not_stored() {
        for words in ["", "monitor=2s", "order=stop-first pause=1s"] {
            assert!(is_unchanged(words, "docker-sdk-python/7", insert), "{words}");
            assert!(!is_unchanged(words, "Drover-Client/0.2", insert), "{words}");
        }
    }
}
