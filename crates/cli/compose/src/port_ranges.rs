//! The number of ports that the ranges of a project stand for, which is checked before they are expanded.

use flags::PortBudget;
use flags::service::count_ports;

use crate::location::Problem;
use crate::short_syntax::{range, split_port};
use crate::yaml::Node;

/// Deducts the ports of all services of a file, in either syntax.
pub(crate) fn deduct(file: &Node, budget: &mut PortBudget) -> Result<(), Problem> {
    let services = file.get("services").and_then(Node::fields).into_iter().flatten();
    services.flat_map(|(_, service)| items(&service.node)).try_for_each(|item| {
        budget.deduct(count(item), item.memory_size()).map_err(|error| item.problem(error.to_string()))
    })
}

/// Returns the number of ports of a service.
pub(crate) fn count_of_service(service: &Node) -> usize {
    items(service).iter().map(count).sum()
}

/// Returns the items of `ports`, which may be a single one instead of a list.
fn items(service: &Node) -> &[Node] {
    match service.get("ports") {
        Some(ports) if ports.items().is_empty() => std::slice::from_ref(ports),
        Some(ports) => ports.items(),
        None => &[],
    }
}

/// Returns the number of ports of an item. An invalid one is reported later, and counts as one.
fn count(item: &Node) -> usize {
    let field = |name| item.get(name).and_then(Node::as_text);
    let (published, target) = match item.as_text().map(split_port) {
        Some(parts) => (parts.published, Some(parts.target)),
        None => (field("published"), field("target")),
    };
    let count = |targets| count_ports(&targets, published.and_then(range).as_ref());
    target.and_then(range).and_then(count).unwrap_or(1)
}

#[cfg(test)]
mod tests {
    use crate::fixture::project;

    #[test]
    fn all_ranges_of_a_project_share_a_budget() {
        let service = |ports: &str| format!("services:\n  a: {{image: x, ports: {ports}}}\n");
        let long = "x".repeat(100_000);
        for text in [
            service(&format!("[{}]", "'1-65535:1-65535', ".repeat(2000))),
            service(&format!("[{}]", "{target: 80, published: 1-65535}, ".repeat(2))),
            service(&format!("'{long}:1-65535:80'")),
            service(&format!("[{{target: 1-65535, name: {long}}}]")),
            service("{target: 1-65535}") + "---\n" + &service("1-65535"),
            service("[{target: 1-65535}]") + "  b: {extends: a}",
        ] {
            let error = project(&[("compose.yaml", &text)]).unwrap_err().to_string();

            assert!(error.contains("more than 100000 ports"), "{error:.200}");
        }
        assert!(project(&[("compose.yaml", &service("[{target: 1-65535}, 10000-11000]"))]).is_ok());
    }
}
