//! Ten thousand changes leave exactly the last desired state, and checks of an unchanged host find nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

use network::{Attachment, EndpointDelta, Network, Overlay, Peer, VirtualIp, mac_of};

use crate::support::{Lab, node, on_overlay, overlay, overlay_address, wait};

const A: Ipv4Addr = Ipv4Addr::new(10, 0, 1, 5);
const VIRTUAL: [Ipv4Addr; 3] =
    [Ipv4Addr::new(10, 0, 1, 2), Ipv4Addr::new(10, 0, 1, 3), Ipv4Addr::new(10, 0, 1, 4)];
const CHANGES: usize = 10_000;

struct Dice(u64);

impl Dice {
    fn below(&mut self, bound: usize) -> usize {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        (self.0 >> 11) as usize % bound
    }
}

/// The endpoints, each with its node and its virtual IP.
type Endpoints = BTreeMap<Ipv4Addr, (usize, usize)>;

fn described(endpoints: &Endpoints) -> Overlay {
    let peers: Vec<_> = endpoints.iter().map(|(address, (node, _))| (*address, *node)).collect();
    let mut net = overlay("net", 4097, &peers);
    let backends_of = |number: usize| endpoints.iter().filter(move |(_, (_, of))| *of == number);
    net.virtual_ips = VIRTUAL
        .iter()
        .enumerate()
        .map(|(number, address)| VirtualIp {
            address: *address,
            backends: backends_of(number).map(|(address, _)| *address).collect(),
        })
        .collect();
    net
}

fn mac_text(address: Ipv4Addr) -> String {
    mac_of(address).map(|byte| format!("{byte:02x}")).join(":")
}

/// Compares the listings of `bridge`, `ip` and `nft` with the expected endpoints.
fn assert_exact(lab: &Lab, container: &std::path::Path, endpoints: &Endpoints) {
    let overlay_path = lab.run_dir(1).join("overlays/net");
    let remote: Vec<_> = endpoints.iter().filter(|(_, (node, _))| *node != 1).collect();
    let columns = |text: String, keep: &[usize]| -> BTreeSet<String> {
        let line = |line: &str| {
            let fields: Vec<_> = line.split_whitespace().collect();
            keep.iter().filter_map(|index| fields.get(*index).copied()).collect::<Vec<_>>().join(" ")
        };
        text.lines().map(line).filter(|line| !line.is_empty()).collect()
    };
    let forwardings = lab.run_in(&overlay_path, "bridge fdb show dev vx0 | grep ' dst ' || true");
    let switched = lab.run_in(&overlay_path, "bridge fdb show dev vx0 | grep static | grep master || true");
    let neighbours = lab.run_in(&overlay_path, "ip -4 neigh show dev vx0 nud permanent");
    let node = |node: usize| format!("192.0.2.{node}");
    let expected = remote
        .iter()
        .map(|(address, (node_number, _))| format!("{} {}", mac_text(**address), node(*node_number)));
    assert_eq!(columns(forwardings, &[0, 2]), expected.collect());
    assert_eq!(columns(switched, &[0]), remote.iter().map(|(address, _)| mac_text(**address)).collect());
    let expected = remote.iter().map(|(address, _)| format!("{address} {}", mac_text(**address)));
    assert_eq!(columns(neighbours, &[0, 2]), expected.collect());
    let backends = lab.run_in(container, "nft list map ip drover_balance backends");
    let backend_lines: Vec<_> =
        backends.split([',', '{', '}', '\n']).filter(|part| part.contains(" : ")).collect();
    let mut found: Vec<_> = backend_lines
        .iter()
        .filter_map(|part| {
            let (key, backend) = part.trim().split_once(" : ").filter(|_| !part.contains("type"))?;
            Some((key.split_whitespace().next()?.to_owned(), backend.trim().to_owned()))
        })
        .collect();
    found.sort();
    let mut expected: Vec<_> =
        endpoints.iter().map(|(address, (_, of))| (VIRTUAL[*of].to_string(), address.to_string())).collect();
    expected.sort();
    assert_eq!(found, expected);
}

fn memory_kib() -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:")).unwrap();
    line.split_whitespace().next().unwrap().parse().unwrap()
}

fn descriptors() -> usize {
    std::fs::read_dir("/proc/self/fd").unwrap().count()
}

/// Adds or removes an endpoint, sometimes by applying the whole overlay.
fn change(one: &Network, rng: &mut Dice, endpoints: &mut Endpoints) {
    let address = Ipv4Addr::new(10, 0, 1, 20 + rng.below(200) as u8);
    let peer =
        |node_number: usize| Peer { address, mac: mac_of(address), node: IpAddr::V4(node(node_number)) };
    let mut delta = EndpointDelta { network_id: "net".into(), ..EndpointDelta::default() };
    if let Some((node_number, of)) = endpoints.remove(&address) {
        delta.removed.push(peer(node_number));
        delta.backends.push((VIRTUAL[of], vec![address], Vec::new()));
    } else {
        let (node_number, of) = (1 + rng.below(4), rng.below(VIRTUAL.len()));
        endpoints.insert(address, (node_number, of));
        delta.added.push(peer(node_number));
        delta.backends.push((VIRTUAL[of], Vec::new(), vec![address]));
    }
    if rng.below(10) == 0 {
        wait(one.apply(&[described(endpoints)])).unwrap();
    } else {
        wait(one.apply_deltas(vec![delta])).unwrap();
    }
}

#[test]
fn ten_thousand_changes_converge_to_the_last_desired_state() {
    let seed =
        std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap().as_nanos() as u64 | 1;
    eprintln!("seed {seed}");
    let mut rng = Dice(seed);
    let lab = Lab::new(1, 1500);
    let one = lab.open(1);
    let mut endpoints = Endpoints::new();
    wait(one.apply(&[described(&endpoints)])).unwrap();
    let a = wait(one.attach("a", &on_overlay("net", A))).unwrap().namespace;
    for _ in 0..CHANGES / 10 {
        change(&one, &mut rng, &mut endpoints);
    }
    wait(one.reconcile()).unwrap();
    let (memory, open) = (memory_kib(), descriptors());

    for number in 0..CHANGES {
        change(&one, &mut rng, &mut endpoints);
        if number % 1000 == 0 {
            let result = wait(one.reconcile()).unwrap();
            assert!(result.differences.is_empty(), "seed {seed}: {result:?}");
        }
    }

    assert_exact(&lab, &a, &endpoints);
    let result = wait(one.reconcile()).unwrap();
    assert!(result.differences.is_empty() && result.failures.is_empty(), "seed {seed}: {result:?}");
    let report = wait(one.report()).unwrap();
    assert!(report.iter().all(|each| each.differences.is_empty() && each.history.repairs == 0), "{report:?}");
    let (memory_after, open_after) = (memory_kib(), descriptors());
    eprintln!("{memory} KiB and {open} descriptors, then {memory_after} KiB and {open_after}");
    // Other tests of this process allocate at the same time.
    assert!(memory_after < memory + 64 * 1024 && open_after < open + 300);
}

/// Returns the CPU time of this process.
fn processor_time() -> Duration {
    let usage = nix::sys::resource::getrusage(nix::sys::resource::UsageWho::RUSAGE_SELF).unwrap();
    [usage.user_time(), usage.system_time()]
        .map(|time| Duration::new(time.tv_sec() as u64, time.tv_usec() as u32 * 1000))
        .iter()
        .sum()
}

#[test]
fn looks_at_three_overlays_and_fifty_containers_at_rest_find_nothing() {
    const LOOKS: u32 = 40;
    let lab = Lab::new(1, 1500);
    let one = lab.open(1);
    let peers: Vec<_> = (0..100).map(|last| (Ipv4Addr::new(10, 0, 1, 100 + last), 2)).collect();
    let overlays: Vec<_> = (0..3u32)
        .map(|number| {
            let mut net = overlay(&format!("net{number}"), 5000 + number, &peers);
            let backends = peers.iter().map(|(address, _)| *address).collect();
            net.virtual_ips = vec![VirtualIp { address: VIRTUAL[0], backends }];
            net
        })
        .collect();
    wait(one.apply(&overlays)).unwrap();
    for number in 0..50u8 {
        let net = format!("net{}", number % 3);
        let overlay_addresses = vec![overlay_address(&net, Ipv4Addr::new(10, 0, 1, 10 + number))];
        let attachment = Attachment { overlays: overlay_addresses, egress: true, ..Attachment::default() };
        wait(one.attach(&format!("c{number}"), &attachment)).unwrap();
    }
    let measured = |action: &str, operation: &dyn Fn()| {
        let before = (processor_time(), std::time::Instant::now());
        operation();
        eprintln!("{action}: {:?} of a processor, {:?}", processor_time() - before.0, before.1.elapsed());
    };
    measured("the first look", &|| assert!(wait(one.reconcile()).unwrap().differences.is_empty()));
    // These checks see what the kernel still does after links came up.
    (0..3).for_each(|_| drop(wait(one.reconcile()).unwrap()));
    measured("a full look", &|| assert_eq!(wait(one.report()).unwrap().len(), 54));

    measured("forty looks at rest, a full one among them", &|| {
        (0..LOOKS).for_each(|_| assert!(wait(one.reconcile()).unwrap().differences.is_empty()));
    });
}
