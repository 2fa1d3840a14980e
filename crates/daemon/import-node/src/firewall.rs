//! The chain `DOCKER-USER`, in which administrators restrict the ports that Docker publishes.

use std::process::Command;

/// Adds the rules of the chain. It runs the same programs as dockerd, which select nftables or the legacy tables.
pub(crate) fn add_user_rules(found: &mut engine_json::import::Dockerd) {
    let ipv4 = list("iptables");
    // Many hosts have no tables for IPv6.
    found.firewall_unreadable = ipv4.is_none();
    found.firewall_rules = ipv4.into_iter().chain(list("ip6tables")).flatten().collect();
}

fn list(program: &str) -> Option<Vec<String>> {
    let run = |chain: &[&str]| {
        let output = Command::new(program).args(["-w", "5", "-S"]).args(chain).output().ok()?;
        output.status.success().then(|| parse(&String::from_utf8_lossy(&output.stdout)))
    };
    // The listing of the whole table distinguishes a missing chain from a failure.
    run(&["DOCKER-USER"]).or_else(|| run(&[]))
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
