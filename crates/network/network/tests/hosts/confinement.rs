//! The confinement of the containers on the gateway bridge.

use std::net::{Ipv4Addr, UdpSocket};
use std::path::Path;

use network::Attachment;

use crate::support::{
    Lab, SILENCE, differences, inside, is_reachable, node, on_overlay, overlay, reaches, run, seen_as, serve,
    tcp_port, wait, with_egress,
};

const SWITCH: Ipv4Addr = Ipv4Addr::new(192, 0, 2, 254);
const WEB: Ipv4Addr = Ipv4Addr::new(10, 0, 1, 2);
const DATABASE: Ipv4Addr = Ipv4Addr::new(10, 0, 1, 3);

fn datagram_leaves(lab: &Lab, namespace: &Path) -> bool {
    let server = inside(&lab.path("switch"), || UdpSocket::bind((SWITCH, 0)).unwrap());
    let client = inside(namespace, || UdpSocket::bind("0.0.0.0:0").unwrap());
    client.send_to(b"?", server.local_addr().unwrap()).unwrap();
    server.set_read_timeout(Some(SILENCE)).unwrap();
    server.recv(&mut [0; 8]).is_ok()
}

#[test]
fn confined_containers_reach_only_their_overlays_and_answer_their_clients() {
    let lab = Lab::new(2, 1500);
    let (one, two) = (lab.open(1), lab.open(2));
    wait(one.apply(&[overlay("net", 4096, &[(DATABASE, 2)])])).unwrap();
    wait(two.apply(&[overlay("net", 4096, &[(WEB, 1)])])).unwrap();
    one.set_confined(true).unwrap();
    let attachment = Attachment { host_ports: vec![tcp_port(8080, 80)], ..on_overlay("net", WEB) };
    let web = wait(one.attach("web", &attachment)).unwrap().namespace;
    let database = wait(two.attach("database", &on_overlay("net", DATABASE))).unwrap().namespace;
    let standalone = run(&one, "standalone", &[]).namespace;
    for namespace in [&web, &database, &lab.host(1), &lab.path("switch")] {
        serve(namespace, 80);
    }

    assert!(!is_reachable(&web, (SWITCH, 80)) && !is_reachable(&web, (node(1), 80)));
    assert!(!datagram_leaves(&lab, &web));
    assert_eq!(lab.run_in(&web, "ip -6 address show scope link; ip -6 route show default"), "");
    assert!(reaches(&web, (DATABASE, 80)) && reaches(&database, (WEB, 80)));
    assert_eq!(seen_as(&lab.host(2), (node(1), 8080)), node(2).to_string());
    assert!(reaches(&lab.host(1), (node(1), 8080)));
    assert!(reaches(&lab.host(1), (SWITCH, 80)) && reaches(&standalone, (SWITCH, 80)));
    assert_eq!(differences(&one), "");

    drop(one);
    let one = lab.open(1);
    assert!(one.is_confined() && !is_reachable(&web, (SWITCH, 80)));

    lab.run_on(1, "nft flush chain ip drover confinement_forward");
    let later = wait(one.attach("later", &with_egress())).unwrap().namespace;
    assert!(!is_reachable(&later, (SWITCH, 80)));

    one.set_confined(false).unwrap();
    assert!(reaches(&web, (SWITCH, 80)) && reaches(&web, (node(1), 80)));
    assert!(datagram_leaves(&lab, &web));
    drop(one);
    assert!(!lab.open(1).is_confined());
}
