//! Conversion of `memswap_limit` and `mem_swappiness`.

use crate::location::Problem;
use crate::yaml::Node;

/// Returns the bytes of swap alone, or -1 for unlimited. `memswap_limit` includes the memory.
pub(super) fn limit(service: &Node, memory_bytes: i64) -> Result<Option<i64>, Problem> {
    let read = |node: &Node| {
        if node.as_text() == Some("-1") {
            return Ok(Some(-1));
        }
        match node.byte_size()? {
            0 => Ok(None),
            _ if memory_bytes == 0 => {
                Err(node.problem("`memswap_limit` needs a memory limit: set `mem_limit`"))
            }
            total if total < memory_bytes => {
                Err(node.problem("`memswap_limit` includes the memory: use at least the memory limit"))
            }
            total => Ok(Some(total - memory_bytes)),
        }
    };
    Ok(service.read("memswap_limit", read)?.flatten())
}

pub(super) fn swappiness(service: &Node) -> Result<Option<i64>, Problem> {
    let read = |node: &Node| match node.number::<i64>()? {
        -1 => Ok(None),
        value @ 0..=100 => Ok(Some(value)),
        value => Err(node.problem(format!("{value} is not a swappiness: use 0 to 100"))),
    };
    Ok(service.read("mem_swappiness", read)?.flatten())
}

#[cfg(test)]
mod tests {
    use crate::fixture::stack;

    #[test]
    fn swap_is_the_difference_to_the_memory_limit() {
        for (fields, expected) in [
            ("mem_limit: 8m, memswap_limit: 9m", "Some(1048576) None"),
            ("deploy: {resources: {limits: {memory: 8m}}}, memswap_limit: 8m", "Some(0) None"),
            ("memswap_limit: -1, mem_swappiness: 0", "Some(-1) Some(0)"),
            ("memswap_limit: 0, mem_swappiness: -1", "None None"),
            ("memswap_limit: 8m", "needs a memory limit"),
            ("mem_limit: 8m, memswap_limit: 7m", "includes the memory"),
            ("mem_swappiness: 101", "use 0 to 100"),
        ] {
            let result = match stack(&[("compose.yaml", &format!("services: {{a: {{image: x, {fields}}}}}"))])
            {
                Ok(stack) => {
                    let resources = stack.services[0].spec.task_template.resources.clone().unwrap();
                    format!("{:?} {:?}", resources.swap_bytes, resources.memory_swappiness)
                }
                Err(problems) => problems.0[0].what.clone(),
            };

            assert!(result.contains(expected), "{fields}: {result}");
        }
    }
}
