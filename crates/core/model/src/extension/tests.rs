use std::time::Duration;

use label::{CATALOGUE, Change, Label, Object, Type};

use super::*;
use crate::{
    ClusterExtensions, ContainerExtensions, LabelFormat, RouteLabels, ServiceExtensions, ServiceLabels,
    TaskExtensions,
};

fn with<E: Extensions>(label: &Label, text: &str) -> ParsedLabels<E> {
    ParsedLabels::from_iter([(label.for_port(80), text.to_owned())])
}

fn has_effect<E: Extensions + fmt::Debug>(label: &Label) -> bool {
    let [plain, labeled] = [ParsedLabels::<E>::default(), with(label, label.example)];
    format!("{:?}", plain.extensions()) != format!("{:?}", labeled.extensions())
}

fn check_types<E: Extensions + fmt::Debug>() {
    // The crate `route` checks its own labels.
    for label in CATALOGUE.iter().filter(|it| {
        it.object == E::OBJECT && label::split_route(it.name).is_none() && **it != label::OPTION_SET
    }) {
        let spellings: &[&str] = match label.value {
            Type::Boolean | Type::BooleanOrDuration => &["yes", "0", "True"],
            Type::Duration => &["1.5m"],
            Type::Size => &["1.5g"],
            Type::Choice(words) => words,
            Type::Text(_) | Type::Port | Type::List(_) | Type::Credential(_) => &[],
        };

        assert!(has_effect::<E>(label), "{}", label.name);
        for text in spellings.iter().chain([&label.example]) {
            assert_eq!(with::<E>(label, text).validate(), Ok(()));
        }
        let is_command = [&label::BACKUP_COMMAND, &label::BACKUP_RESTORE_COMMAND].contains(&label);
        let error =
            with::<E>(label, if is_command { " " } else { "not valid" }).validate().unwrap_err().to_string();
        assert!(error.contains(&label.for_port(80)), "{error}");
    }
}

#[test]
fn each_label_of_the_catalogue_is_parsed_as_its_type() {
    check_types::<ServiceExtensions>();
    check_types::<ContainerExtensions>();
    check_types::<ClusterExtensions>();
}

#[test]
fn templates_offer_only_the_labels_whose_changes_reach_them() {
    // Host addresses reach templates as part of the ports.
    for label in
        CATALOGUE.iter().filter(|label| label.object == Object::Service && **label != label::PORT_HOST_IP)
    {
        let replaces_tasks = ServiceLabels::default().change_replaces_tasks(&with(label, label.example));

        assert_eq!(has_effect::<TaskExtensions>(label), label.change != Change::Immediate, "{}", label.name);
        assert_eq!(replaces_tasks, label.change == Change::ReplacesTasks, "{}", label.name);
    }
}

#[test]
fn invalid_label_is_kept_and_affects_no_other() {
    let mut labels: ServiceLabels = with(&label::DRAIN_TIMEOUT, "soon");

    labels.insert(label::VOLUMES.name.into(), "per-node".into());

    assert_eq!(labels[label::DRAIN_TIMEOUT.name], "soon");
    assert_eq!(labels.extensions().task.drain_timeout, Duration::from_secs(10));
    assert!(labels.extensions().has_volumes_per_node && labels.validate().is_err());
}

#[test]
fn routes_are_parsed_again_only_when_their_input_changes() {
    let mut labels = RouteLabels {
        format: LabelFormat::Drover,
        labels: with(&label::ROUTE, "a.test"),
        default_port: None,
    };

    assert!(Arc::ptr_eq(&labels.routes().unwrap(), &labels.clone().routes().unwrap()));
    labels.default_port = Some(81);
    assert_eq!(labels.routes().unwrap()[0].port, 81);
    labels.labels.insert(label::ROUTE_PORT.name.into(), "82".into());
    assert_eq!(labels.routes().unwrap()[0].port, 82);
}
