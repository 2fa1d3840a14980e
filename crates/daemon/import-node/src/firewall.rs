//! The chain `DOCKER-USER`, in which administrators restrict the ports that Docker publishes.

use std::process::Command;

/// Returns the rules of the chain. It runs the same programs as dockerd, which select nftables or the legacy tables.
pub(crate) fn user_rules() -> Vec<String> {
    let list = |program: &str| Command::new(program).args(["-w", "5", "-S", "DOCKER-USER"]).output().ok();
    let outputs = ["iptables", "ip6tables"].into_iter().filter_map(list);
    outputs.flat_map(|output| parse(&String::from_utf8_lossy(&output.stdout))).collect()
}

/// Returns the rules before the unconditional return that dockerd adds.
fn parse(listing: &str) -> Vec<String> {
    let rules = listing.lines().filter_map(|line| line.strip_prefix("-A DOCKER-USER "));
    rules.take_while(|rule| *rule != "-j RETURN").map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rule_of_dockerd_is_not_reported() {
        assert_eq!(
            parse("-N DOCKER-USER\n-A DOCKER-USER -i eth0 -j DROP\n-A DOCKER-USER -j RETURN\n"),
            ["-i eth0 -j DROP"]
        );
    }
}
