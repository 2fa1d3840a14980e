//! Conversion of routes to labels.

use engine_json::Labels;
use label::NAMED_ROUTE_PREFIX;
use route::LabelFormat;

use super::Namespace;
use crate::location::Problem;
use crate::schema::route::ROUTE;
use crate::yaml::Node;

/// Adds the labels of the key `routes`, and replaces the keys of secrets in all route labels by their names in the cluster.
pub(super) fn add_labels(labels: &mut Labels, node: &Node, namespace: &Namespace<'_>) -> Result<(), Problem> {
    let items = node.items_of("routes");
    if let Some(first) = items.first()
        && LabelFormat::detect(labels) == Some(LabelFormat::Drover)
    {
        return Err(first.problem(format!(
            "the service has routes in labels too: use either `x-drover-routes` or {}",
            label::ROUTE.name
        )));
    }
    for (index, item) in items.iter().enumerate() {
        if item.get("url").is_none() {
            return Err(item.problem("a route needs its `url`"));
        }
        let label = if index == 0 {
            label::ROUTE.name.to_owned()
        } else {
            format!("{NAMED_ROUTE_PREFIX}{}", index + 1)
        };
        for (name, value) in ROUTE.keys.iter().filter_map(|key| Some((key.name, item.get(key.name)?))) {
            let texts: Vec<&str> = value.items().iter().chain([value]).filter_map(Node::as_text).collect();
            labels.insert(
                if name == "url" { label.clone() } else { format!("{label}.{name}") },
                texts.join(route::list_separator(name).unwrap_or(",")),
            );
        }
    }
    let rename = |key: &str| namespace.find("secrets", key).map(|_| namespace.name_of("secrets", key));
    route::rename_certificate_secrets(labels, rename);
    Ok(())
}

#[cfg(test)]
mod tests {
    use crate::fixture::stack;

    fn file(keys: &str) -> String {
        format!("services:\n  web:\n    image: a\n{keys}\nsecrets:\n  pem: {{content: a}}\n")
    }

    #[test]
    fn routes_become_labels_and_their_secrets_are_created() {
        let text =
            file("    routes:\n      - a.test\n      - {url: b.test, port: 81, certificate: [pem, other]}");

        let stack = stack(&[("compose.yaml", &text)]).unwrap();

        let labels =
            stack.services[0].spec.labels.iter().filter(|(label, _)| label.starts_with("drover.route"));
        let labels: Vec<String> = labels.map(|(label, value)| format!("{label}={value}")).collect();
        let name = &stack.secrets[0].name;
        let certificate = format!("drover.routes.2.certificate={name},other");
        assert_eq!(
            labels,
            ["drover.route=a.test", "drover.routes.2=b.test", &certificate, "drover.routes.2.port=81"]
        );
        assert!(name.ends_with("_pem"), "{name}");
    }

    #[test]
    fn restriction_without_a_value_is_refused_in_an_override_unless_it_is_reset() {
        let [base, empty, reset] = ["192.0.2.1", "null", "!reset null"]
            .map(|value| file(&format!("    routes: [{{url: a.test, allow: {value}}}]")));

        let error = stack(&[("compose.yaml", &base), ("compose.prod.yaml", &empty)]).unwrap_err().to_string();

        assert!(error.contains("prod.yaml:4:"), "{error}");
        stack(&[("compose.yaml", &base), ("compose.prod.yaml", &reset)]).unwrap();
    }

    #[test]
    fn errors_name_their_line() {
        for (keys, expected) in [
            (
                "    routes:\n      - a.test\n      - {url: b.test, rate_limit: fast}",
                [":6:", "a rate such as"],
            ),
            (
                "    routes:\n      - url: a.test\n        allow:\n        # - ::1",
                [":6:", "`allow` has no value"],
            ),
            ("    x-a: &a\n      use:\n    routes: [{<<: *a, url: a.test}]", [":5:", "`use` has no value"]),
            ("    deploy:\n      schedule:", [":5:", "`schedule` has no value"]),
            ("    routes:\n      - {port: 80}", [":5:", "needs its `url`"]),
            ("    routes: [a.test]\n    deploy: {labels: [drover.route=b.test]}", [":4:", "use either"]),
        ] {
            let error = stack(&[("compose.yaml", &file(keys))]).unwrap_err().to_string();

            assert!(expected.iter().all(|text| error.contains(text)), "{error}");
        }
    }
}
