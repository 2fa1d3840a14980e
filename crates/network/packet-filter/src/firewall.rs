//! Accept rules for container traffic in the host's own firewall.
//!
//! A packet that a chain of one table accepts can still be dropped by a chain of another table. The rules
//! that accept container traffic are therefore inserted into the firewall's own chains, right before the rule
//! or policy that would drop everything left. All earlier decisions of the administrator stay in force, and
//! so does the whole firewall for other traffic. Isolation of containers is enforced by the tables of this
//! crate.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use netlink::nft::Expression::{Accept, Equal, Load};
use netlink::nft::{
    self, Chain, ChainName, Direction, Family, Field, LinkMatch, Register, Transaction, Verdict, link_name,
};
use netlink::{Difference, Error, Socket};

use crate::FirewallDrop;
use crate::input::{self, InputPort};
use crate::table::{FORWARD, TABLES};

/// The comment of the inserted rules, by which they are found again.
const COMMENT: &str = "drover";
/// The kernel's limit for nested jumps.
const JUMPS_MAX: u32 = 16;
/// The maximum number of attempts to list the tables while other programs change them.
const LISTS_MAX: usize = 5;

pub(crate) type Chains = BTreeMap<ChainName, Chain>;

/// The host's own firewall.
#[derive(Debug)]
pub struct Firewall {
    socket: Socket,
    snapshot: Mutex<FirewallSnapshot>,
    /// The rules as last listed.
    input_rules: Mutex<Option<nft::InputRules>>,
}

/// The bridges whose traffic has to pass the firewall.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct BridgeNames {
    pub all: Vec<String>,
    /// Those with IPv6; the others get no rules in tables for IPv6 alone.
    pub ipv6: Vec<String>,
}

/// The result of the last check.
#[derive(Debug, Default)]
struct FirewallSnapshot {
    links: BridgeNames,
    /// The generation ID of the ruleset that was checked.
    generation: Option<u32>,
    drop_points: Vec<DropPoint>,
    /// Those that could not be removed, so that each is reported once and not on every check.
    refused: Vec<DropPoint>,
}

/// A rule or policy that drops the packets of a bridge.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct DropPoint {
    /// The base chain.
    chain_name: ChainName,
    pub(crate) link: String,
    pub(crate) direction: Direction,
    position: Position,
}

/// A position in a chain.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Position {
    chain: String,
    /// The handle of the next rule; absent at the chain's end.
    before: Option<u64>,
}

impl Firewall {
    /// Creates a handle; the socket must be in the host's namespace.
    pub fn new(socket: Socket) -> Firewall {
        Firewall { socket, snapshot: Mutex::default(), input_rules: Mutex::default() }
    }

    /// Returns where packets from or to these bridges are dropped, with the command that accepts them.
    pub fn diff(&self, links: &BridgeNames) -> Result<Vec<Difference>, Error> {
        Ok(self
            .update_drop_points(&mut self.lock_snapshot(), links)?
            .iter()
            .map(DropPoint::difference)
            .collect())
    }

    /// Returns the ports of this host on which packets are certainly dropped, with the command that accepts them.
    pub fn diff_input(&self, ports: &[InputPort<'_>]) -> Result<Vec<FirewallDrop>, Error> {
        if ports.is_empty() {
            return Ok(Vec::new());
        }
        // The rules are replaced in a single step.
        let mut rules = self.input_rules.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(changed) = nft::InputRules::list(&self.socket, rules.as_ref())? {
            *rules = Some(changed);
        }
        Ok(rules.as_ref().map_or_else(Vec::new, |rules| input::diff(rules, ports)))
    }

    /// Returns the drops that [`Firewall::accept_traffic`] was not permitted to remove, and has found again since.
    pub fn refused_drops(&self) -> Vec<FirewallDrop> {
        let seen = self.lock_snapshot();
        seen.refused
            .iter()
            .filter(|point| seen.drop_points.contains(point))
            .map(DropPoint::describe)
            .collect()
    }

    /// Accepts the packets of bridges, and returns where they were dropped. What cannot be changed is returned only
    /// once.
    ///
    /// `links` is called while no call of [`Firewall::remove_rules`] is in progress, so that a removed bridge gets no
    /// rule.
    pub fn accept_traffic(
        &self,
        links: impl FnOnce() -> BridgeNames,
    ) -> Result<(Vec<Difference>, Result<(), Error>), Error> {
        let mut seen = self.lock_snapshot();
        let drop_points = self.update_drop_points(&mut seen, &links())?;
        if drop_points.is_empty() || drop_points == seen.refused {
            return Ok((Vec::new(), Ok(())));
        }
        let (mut result, mut refused) = (Ok(()), Vec::new());
        for drop_point in &drop_points {
            if let Err(error) = drop_point.remove(&self.socket) {
                // Its owner alone may change the table. What failed for another reason is tried again.
                if error.source.kind() == std::io::ErrorKind::PermissionDenied {
                    refused.push(drop_point.clone());
                }
                result = result.and(Err(error));
            }
        }
        // The ruleset has changed: what was found is not valid any more, even if the next listing fails.
        *seen = FirewallSnapshot {
            links: std::mem::take(&mut seen.links),
            refused,
            ..FirewallSnapshot::default()
        };
        Ok((drop_points.iter().map(DropPoint::difference).collect(), result))
    }

    /// Removes the rules inserted for these bridges.
    pub fn remove_rules(&self, links: &[String]) -> Result<(), Error> {
        let _snapshot = self.lock_snapshot();
        // Nothing is found while others keep changing the tables.
        let list = |_| nft::ruleset(&self.socket, FORWARD.number, None).transpose();
        let Some((chains, _)) = (0..LISTS_MAX).find_map(list).transpose()? else { return Ok(()) };
        let mut result = Ok(());
        for (name, chain) in &chains {
            let is_ours = |rule: &&nft::Rule| {
                rule.comment == COMMENT
                    && links
                        .iter()
                        .any(|link| rule.link_matches.iter().any(|test| is_exact_match(test, link)))
            };
            for rule in chain.rules.iter().filter(is_ours) {
                let mut transaction = Transaction::with_family(name.family, &name.table);
                transaction.remove_rule(&name.chain, rule.handle);
                result =
                    result.and(transaction.commit(&self.socket, "remove a rule from the host's firewall"));
            }
        }
        result
    }

    fn update_drop_points(
        &self,
        seen: &mut FirewallSnapshot,
        links: &BridgeNames,
    ) -> Result<Vec<DropPoint>, Error> {
        if seen.links != *links {
            *seen = FirewallSnapshot { links: links.clone(), ..FirewallSnapshot::default() };
        }
        if let Some((chains, state)) = nft::ruleset(&self.socket, FORWARD.number, seen.generation)? {
            seen.drop_points = find_drop_points(&chains, &links.all);
            seen.drop_points
                .retain(|point| point.chain_name.family != Family::Ipv6 || links.ipv6.contains(&point.link));
            seen.generation = Some(state);
        }
        Ok(seen.drop_points.clone())
    }

    fn lock_snapshot(&self) -> MutexGuard<'_, FirewallSnapshot> {
        // After a panic, the snapshot is taken anew as soon as the ruleset changes.
        self.snapshot.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl DropPoint {
    /// Inserts an accept rule right before the packets would be dropped.
    fn remove(&self, socket: &Socket) -> Result<(), Error> {
        let DropPoint { chain_name, link, direction, position } = self;
        let field = match direction {
            Direction::In => Field::InputName,
            Direction::Out => Field::OutputName,
        };
        let name = link_name(link);
        let accept = [Load(field, Register::FIRST), Equal(Register::FIRST, &name), Accept];
        let mut transaction = Transaction::with_family(chain_name.family, &chain_name.table);
        transaction.insert_rule(&position.chain, position.before, COMMENT, &accept);
        transaction.commit(socket, "let packets of containers pass the host's firewall")
    }

    fn difference(&self) -> Difference {
        self.describe().into()
    }

    fn describe(&self) -> FirewallDrop {
        let DropPoint {
            chain_name: ChainName { family, table, chain },
            link,
            direction: link_direction,
            position: _,
        } = self;
        let (direction, field) = match link_direction {
            Direction::In => ("from", "iifname"),
            Direction::Out => ("to", "oifname"),
        };
        let family = family.as_str();
        let command = match table.as_str() {
            "firewalld" => firewalld_command(link),
            _ => format!("nft insert rule {family} {table} {chain} {field} {link} accept"),
        };
        FirewallDrop {
            port: None,
            description: format!(
                "forwarding {direction} {link} in the chain {chain} of the nftables table {family} {table}"
            ),
            command,
        }
    }
}

/// Returns the commands that put a bridge into the zone of `cluster create`, and create that zone if it is missing.
fn firewalld_command(link: &str) -> String {
    let steps = [
        "-q --new-zone=drover-bridges",
        "--zone=drover-bridges --add-port=80/tcp --add-port=443/tcp",
        &format!("--zone=drover-bridges --change-interface={link}"),
        "-q --new-policy=drover-egress",
        "--policy=drover-egress --add-ingress-zone=drover-bridges",
        "--policy=drover-egress --add-egress-zone=ANY",
        "--policy=drover-egress --set-target=ACCEPT",
    ];
    steps.map(|flags| format!("firewall-cmd --permanent {flags}; ")).concat() + "firewall-cmd --reload"
}

/// Returns where the packets of bridges are dropped, unless the administrator decided so for that very bridge.
pub(crate) fn find_drop_points(chains: &Chains, links: &[String]) -> Vec<DropPoint> {
    let is_foreign = |name: &ChainName| !TABLES.contains(&name.table.as_str());
    let entries =
        chains.iter().filter(|(name, chain)| chain.hook == Some(FORWARD.number) && is_foreign(name));
    let mut all = Vec::new();
    for (chain_name, entry) in entries {
        for (link, direction) in links.iter().flat_map(|link| [(link, Direction::In), (link, Direction::Out)])
        {
            let packet = Packet { chains, chain_name, link, way: direction };
            let position = match packet.evaluate(&chain_name.chain, entry, 0) {
                ChainOutcome::Dropped(position) => position,
                ChainOutcome::Undecided(position) if entry.has_drop_policy => position,
                ChainOutcome::Accepted | ChainOutcome::Undecided(_) => continue,
            };
            if !packet.is_decided() {
                all.push(DropPoint {
                    chain_name: chain_name.clone(),
                    link: link.clone(),
                    direction,
                    position,
                });
            }
        }
    }
    all
}

/// Any packet with this input or output interface; nothing else is known of it.
struct Packet<'a> {
    chains: &'a Chains,
    chain_name: &'a ChainName,
    link: &'a str,
    way: Direction,
}

/// The outcome of a chain for a packet.
enum ChainOutcome {
    Accepted,
    /// It is dropped at this position.
    Dropped(Position),
    /// No rule decided up to this position.
    Undecided(Position),
}

impl Packet<'_> {
    fn evaluate(&self, name: &str, chain: &Chain, jumps: u32) -> ChainOutcome {
        for rule in chain.rules.iter().filter(|rule| self.is_matched_by(rule)) {
            let current = Position { chain: name.to_owned(), before: Some(rule.handle) };
            let (next, returns) = match &rule.verdict {
                Verdict::Accept => return ChainOutcome::Accepted,
                Verdict::Drop => return ChainOutcome::Dropped(current),
                Verdict::Return => return ChainOutcome::Undecided(current),
                Verdict::Continue => continue,
                Verdict::Jump(next) => (next, true),
                Verdict::Goto(next) => (next, false),
            };
            let next = ChainName { chain: next.clone(), ..self.chain_name.clone() };
            let Some(chain) = self.chains.get(&next).filter(|_| jumps < JUMPS_MAX) else { continue };
            // A rule in a chain that others jump to would accept packets there too, such as those to the host itself.
            let is_shared = chain.references > 1 || chain.hook.is_some();
            let position = |inner: Position| if is_shared { current } else { inner };
            match self.evaluate(&next.chain, chain, jumps + 1) {
                ChainOutcome::Accepted => return ChainOutcome::Accepted,
                ChainOutcome::Dropped(inner) => return ChainOutcome::Dropped(position(inner)),
                ChainOutcome::Undecided(_) if returns => {}
                ChainOutcome::Undecided(inner) => return ChainOutcome::Undecided(position(inner)),
            }
        }
        ChainOutcome::Undecided(Position { chain: name.to_owned(), before: None })
    }

    /// Returns `true` if the rule matches every such packet.
    fn is_matched_by(&self, rule: &nft::Rule) -> bool {
        let holds = |test: &LinkMatch| {
            test.direction == self.way && link_name(self.link).starts_with(&test.name) == test.is_equal
        };
        !rule.has_other_matches && rule.link_matches.iter().all(holds)
    }

    /// Returns whether the table's administrator decided which packets of this very link pass: a rule accepts some of
    /// them, or drops all. Where rules only drop some, the others are expected to pass.
    fn is_decided(&self) -> bool {
        let of_table = self.chains.iter().filter(|(name, _)| {
            (name.family, &name.table) == (self.chain_name.family, &self.chain_name.table)
        });
        let mut rules = of_table.flat_map(|(_, chain)| &chain.rules).filter(|rule| rule.comment != COMMENT);
        let decides = |rule: &nft::Rule| match rule.verdict {
            Verdict::Continue => false,
            Verdict::Drop => self.is_matched_by(rule),
            Verdict::Accept | Verdict::Jump(_) | Verdict::Goto(_) | Verdict::Return => true,
        };
        rules.any(|rule| {
            rule.link_matches.iter().any(|test| test.direction == self.way && is_exact_match(test, self.link))
                && decides(rule)
        })
    }
}

/// Returns `true` if the match is for this interface alone, not for a prefix.
fn is_exact_match(test: &LinkMatch, link: &str) -> bool {
    test.name.contains(&0) && link_name(link).starts_with(&test.name)
}

#[cfg(test)]
mod tests {
    use netlink::nft::Rule;

    use super::*;

    /// Parses rules such as `in=drover1 accept`, `more drop`, `jump next` or `in=eth* drop`, with handles
    /// from 1.
    fn chain(hook: Option<u32>, drops: bool, rules: &str) -> Chain {
        let rules = rules.split(';').map(str::trim).filter(|rule| !rule.is_empty()).zip(1..);
        let rule = |(text, handle): (&str, u64)| {
            let mut rule = Rule {
                handle,
                comment: String::new(),
                link_matches: Vec::new(),
                has_other_matches: false,
                verdict: Verdict::Continue,
                expressions: Vec::new(),
            };
            let mut parts = text.split(' ');
            while let Some(part) = parts.next() {
                let mut chain = || parts.next().unwrap().to_owned();
                match part {
                    "more" => rule.has_other_matches = true,
                    "ours" => rule.comment = COMMENT.to_owned(),
                    "accept" => rule.verdict = Verdict::Accept,
                    "drop" => rule.verdict = Verdict::Drop,
                    "return" => rule.verdict = Verdict::Return,
                    "jump" => rule.verdict = Verdict::Jump(chain()),
                    "goto" => rule.verdict = Verdict::Goto(chain()),
                    test => {
                        let (direction, name) = test.split_once('=').unwrap();
                        let is_equal = !direction.ends_with('!');
                        let direction =
                            if direction.starts_with("in") { Direction::In } else { Direction::Out };
                        let name = match name.strip_suffix('*') {
                            Some(prefix) => prefix.as_bytes().to_vec(),
                            None => format!("{name}\0").into_bytes(),
                        };
                        rule.link_matches.push(LinkMatch { direction, is_equal, name });
                    }
                }
            }
            rule
        };
        Chain { hook, has_drop_policy: drops, references: 0, rules: rules.map(rule).collect() }
    }

    fn found(table: &str, drops: bool, rules: &str, next: &str) -> String {
        let name = |chain: &str| ChainName { family: Family::Ipv4, table: table.into(), chain: chain.into() };
        let chains = Chains::from([
            (name("FORWARD"), chain(Some(FORWARD.number), drops, rules)),
            (name("INPUT"), chain(Some(1), true, "")),
            (
                name("next"),
                Chain { references: rules.matches("next").count() as u32, ..chain(None, false, next) },
            ),
        ]);
        let describe = |DropPoint { direction, position: Position { chain, before }, .. }: DropPoint| {
            let rule = before.map_or_else(|| "end".to_owned(), |handle| handle.to_string());
            if chain == "FORWARD" {
                format!("{direction:?} {rule}")
            } else {
                format!("{direction:?} {chain} {rule}")
            }
        };
        find_drop_points(&chains, &["drover1".to_owned()])
            .into_iter()
            .map(describe)
            .collect::<Vec<_>>()
            .join(", ")
    }

    #[test]
    fn packets_are_let_through_where_all_that_is_left_is_dropped() {
        for (drops, rules, next, expected) in [
            (false, "", "", ""),
            (true, "", "", "In end, Out end"),
            // Rules with other matches decide first.
            (true, "more drop; more accept", "", "In end, Out end"),
            (false, "more accept; drop", "", "In 2, Out 2"),
            (true, "jump next; drop", "return; drop", "In 2, Out 2"),
            (false, "more accept; jump next", "more drop; drop", "In next 2, Out next 2"),
            (true, "goto next; accept", "", "In next end, Out next end"),
            // A chain that is used elsewhere too is left as it is.
            (false, "more jump next; jump next", "more drop; drop", "In 2, Out 2"),
            (true, "more accept; return; accept", "", "In 2, Out 2"),
            (false, "jump FORWARD; drop", "", "In 1, Out 1"),
            // Traffic that is accepted for everybody needs no rule.
            (true, "accept", "", ""),
            (true, "in=drov* accept", "", "Out end"),
            (true, "in!=eth0 accept; out=eth0 drop", "", "Out end"),
            // A rule for the bridge is the administrator's decision.
            (true, "in=drover1 more accept", "", "Out end"),
            (true, "jump next", "out=drover1 drop", "In end"),
            // But not by counting its packets, or dropping some of them.
            (true, "in=drover1; in=drover1 more drop; in=drover1 out=eth1 drop", "", "In end, Out end"),
            // Our own rules do what they are for, and count for nothing else.
            (true, "ours in=drover1 accept; ours out=drover1 accept", "", ""),
            (true, "drop; ours in=drover1 accept", "", "In 1, Out 1"),
        ] {
            assert_eq!(found("filter", drops, rules, next), expected, "{drops} {rules:?} {next:?}");
        }
        assert_eq!(found("drover_local", true, "drop", ""), "");
    }

    #[test]
    fn message_names_the_chain_and_the_remedy() {
        let message = |table: &str| {
            let chain_name = ChainName { family: Family::Inet, table: table.into(), chain: "forward".into() };
            let position = Position { chain: "forward".into(), before: None };
            let drop_point =
                DropPoint { chain_name, link: "drover1".into(), direction: Direction::In, position };
            drop_point.difference().to_string()
        };

        assert_eq!(
            message("filter"),
            "forwarding from drover1 in the chain forward of the nftables table inet filter is dropped and should be \
             accepted, as by `nft insert rule inet filter forward iifname drover1 accept`"
        );
        assert!(
            message("firewalld").contains("--change-interface=drover1")
                && !message("firewalld").contains("trusted")
        );
    }
}
