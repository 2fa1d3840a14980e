//! Failures of the data path, firewalls, names, routes and certificates.

use super::application::{CREATE, SERVER, cluster_failure, create_database, shell, start_lab, update};
use super::failure::Failure;
use super::table::Table;
use crate::support::{Lab, Pebble, add_name, create_certificate, eventually, eventually_prints};

const WEB: &str = "--label drover.route.port=8080 busybox httpd -f -h /app -p 8080";

#[test]
fn failures_of_the_data_path_are_named_and_remedied() {
    let lab = &start_lab("problems-paths", 1, 2);
    create_database(lab, "w1", "--constraint node.hostname==w1 --route http://web.test");
    let table = Table::open(lab);
    let outside = |rule| nft_table("netdev outside", "ingress device eth0", rule);
    let own = |rule| nft_table("inet own", "input", rule);

    table.check(&[
        cluster_failure("4790/udp dropped before the node's firewall", "data-path-blocked", "")
            .induce_on("w1", &outside("udp dport 4790 drop"))
            .says(&["4790/udp", "between w1 and m1, w2"])
            .repair("security groups", || {
                other_commands_name_the_blocked_path(lab);
                lab.sh("w1", "nft delete table netdev outside").success();
            }),
        cluster_failure("published port dropped by the node's firewall", "firewall-drop", "")
            .induce_on("w2", &own("tcp dport 8080 drop"))
            .says(&["8080/tcp"])
            .remedy_on("w2", "accept this traffic")
            .repair("unless the drop is intended", || {
                lab.sh("w2", "nft insert rule inet own test tcp dport 8080 accept").success();
            }),
        cluster_failure("subnet of a host", "subnet-overlap", "office")
            .induce("drover network create --driver overlay --subnet 100.71.0.0/24 office")
            .induce_on("w2", "ip route add 100.71.0.0/16 dev eth0")
            .says(&["100.71.0.0/16", "w2"])
            .repair("create the network again", || {
                lab.sh("m1", "drover network rm office && drover network create --driver overlay office")
                    .success();
            }),
    ]);
    table.check(&[
        cluster_failure("4790/udp dropped by the node's firewall", "firewall-drop", "")
            .induce_on("w1", &own("udp dport 4790 drop"))
            .says(&["the firewall of w1", "4790/udp"])
            .remedy_on("w1", "udp dport 4790 accept"),
        cluster_failure("path that is too small to adapt to", "mtu-too-large", "")
            .induce_on("w2", &outside("ip protocol != tcp ip length > 1100 drop"))
            .says(&["at most 9", "ingress (1390)"])
            .repair("repair the path", || {
                lab.sh("w2", "nft delete table netdev outside").success();
                lab.sh("w2", &outside("ip protocol != tcp ip length > 1380 drop")).success();
            }),
    ]);
    eventually("the running container has adapted to the path", || {
        let pid = "$(drover inspect --format '{{.State.Pid}}' $(drover ps --quiet))";
        lab.sh("w1", &format!("grep -x 1262 /proc/{pid}/root/sys/class/net/eth0/mtu")).into_result()
    });
    eventually("all nodes have the new MTU", || lab.drover("m1", "network doctor --exit-code").into_result());
    lab.drover("m1", "route ls --exit-code").prints(&["ready"]);
}

fn other_commands_name_the_blocked_path(lab: &Lab) {
    for command in ["network doctor", "route ls", "service why db"] {
        eventually_prints(&["(4790/udp) do not pass between w1"], || lab.drover("m1", command));
        assert_eq!(lab.drover("m1", &format!("{command} --exit-code")).code, Some(1), "{command}");
    }
    lab.drover("m1", "network doctor --format '{{.Node}} {{.Name}} {{.State}}'")
        .prints(&["w1 ingress failing"]);
}

/// Returns the command that creates a table with one rule.
fn nft_table(table: &str, hook: &str, rule: &str) -> String {
    format!("nft 'table {table} {{ chain test {{ type filter hook {hook} priority 0; {rule}; }}; }}'")
}

#[test]
fn failures_of_names_and_routes_are_named_and_remedied() {
    let lab = &start_lab("problems-names", 1, 0);
    let pebble = Pebble::start(lab, "m1", 86_400);
    lab.drover("m1", &format!("swarm update {}", pebble.flags)).success();
    for network in ["front", "back"] {
        lab.drover("m1", &format!("network create --driver overlay --internal {network}")).success();
    }
    lab.sh("m1", &format!("{CREATE} -d --name database --network back busybox {SERVER}")).success();
    let mut failures = failures_of_names(lab);
    failures.extend(failures_of_routes(lab));

    Table::open(lab).check(&failures);

    assert_eq!(
        lab.drover("m1", "route ls --quiet --filter service=idle").success().trim(),
        "http://idle.test"
    );
    lab.drover("m1", "route ls --format json").prints(&[r#""Port":8080"#, r#""Status":"ready""#]);
    lab.drover("m1", "route ls --filter colour=red").fails_with(&["colour"]);
}

fn failures_of_names(lab: &Lab) -> Vec<Failure<'_>> {
    let client = |name: &str, network: &str, peer: &str| {
        let script = "while :; do wget -qO- http://$PEER/; sleep 1; done";
        format!(
            "{CREATE} -d --name {name} --network {network} --env PEER={peer} --update-monitor 1s busybox sh -c '{script}'"
        )
    };
    vec![
        Failure::new("mistyped service name", "name-unresolved", "typo")
            .induce(&client("typo", "back", "databse"))
            .says(&["databse", "database is similar"])
            .repair("change the name to database", || {
                lab.drover("m1", "service update --detach --env-add PEER=database typo").success();
            })
            .logs_marker(),
        Failure::new("services on different networks", "name-unresolved", "apart")
            .induce(&client("apart", "front", "database"))
            .says(&["on the network back", "its networks: front"])
            .repair("update apart with --network-add back", update(lab, "--network-add back apart"))
            .logs_marker(),
        Failure::new("service without a network", "name-unresolved", "reader")
            .induce(&format!("{CREATE} -d --name cache --update-monitor 1s busybox {SERVER}"))
            .induce(&client("reader", "front", "cache"))
            .says(&["cache is on no overlay network"])
            .repair("update cache with --network-add front", update(lab, "--network-add front cache"))
            .logs_marker(),
    ]
}

fn failures_of_routes(lab: &Lab) -> Vec<Failure<'_>> {
    add_name(lab, "shop.test", lab.address("m1"));
    vec![
        Failure::new("route without backend", "route-without-backend", "idle")
            .induce(&format!("{CREATE} -d --name idle --replicas 0 --route http://idle.test {WEB}"))
            .says(&["http://idle.test"])
            .repair("scale it up", shell(lab, "drover service scale -d idle=1"))
            .answers_at("http://idle.test"),
        Failure::new("certificate order fails", "certificate-order-failed", "https://shop.test")
            .induce(&nft_table("inet outside", "output", "tcp dport { 80, 443 } reject with tcp reset"))
            .induce(&format!("{CREATE} -d --name shop --route https://shop.test {WEB}"))
            .says(&["check that firewalls allow ports 80 and 443"])
            .repair("route renew", || {
                lab.sh("m1", "nft delete table inet outside").success();
                // An order that began before the repair may still fail.
                eventually("the order succeeds", || lab.drover("m1", "route renew shop.test").into_result());
            })
            .answers_at("https://shop.test"),
        Failure::new("certificate expires tomorrow", "certificate-expiring", "https://own.test")
            .induce_with(|| create_expiring_secret(lab))
            .induce(&format!(
                "{CREATE} -d --name own --route https://own.test --label drover.route.certificate=old {WEB}"
            ))
            .says(&["expires soon", "valid until"])
            .repair("create secrets with a new certificate", || {
                let (certificate, key) = create_certificate(&lab.host_dir("m1"), "new", "DNS:own.test");
                lab.sh("m1", &format!("cat {certificate} {key} | drover secret create new -")).success();
                lab.drover("m1", "service update --detach --label-add drover.route.certificate=new own")
                    .success();
            })
            .answers_at("https://own.test"),
    ]
}

/// Creates the secret `old`, with a certificate for `own.test` on its last day.
fn create_expiring_secret(lab: &Lab) {
    let dir = lab.host_dir("m1");
    let config =
        "[own]\ndatabase=index\nrand_serial=yes\ncopy_extensions=copy\npolicy=names\n[names]\nCN=supplied\n";
    std::fs::write(dir.join("own.cnf"), config).unwrap();
    let script = "touch index
        openssl req -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=own -keyout old.key -out old.csr \
            -addext subjectAltName=DNS:own.test
        openssl ca -batch -notext -config own.cnf -name own -md sha256 -outdir . -selfsign -keyfile old.key \
            -in old.csr -startdate 20200101000000Z -days 1 -out old.crt
        cat old.crt old.key | drover secret create old -";
    lab.sh("m1", &format!("set -e; cd {}; {script}", dir.display())).success();
}
