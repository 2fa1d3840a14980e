//! The names of stacks that share a network.

use crate::support::{Client, Lab, eventually};

const SHOP: &str = "
services:
  web:
    image: busybox
    entrypoint: []
    command: sh -c 'nslookup -type=a web. >/t/first; exec sleep 999'
    tmpfs: /t:size=1%
    stop_signal: SIGKILL
    networks: [default, proxy]
  db: {image: drover/whoami, container_name: shop-db}
networks:
  default: {ipam: {config: [{subnet: 10.81.0.0/24}]}}
  proxy: {external: true}";
const BLOG: &str = "
services:
  db: {image: drover/whoami, networks: {proxy: {aliases: [web]}}}
networks: {proxy: {external: true}}";
const OWN: &str = "Address: 10.81.0.";
const SHARED: &str = "Address: 10.82.0.";
const WARNING: &str = "the name db is ambiguous (blog_db on proxy, shop_db on shop_default)";

#[test]
fn another_stack_does_not_redirect_a_name() {
    let dir = tempfile::tempdir().unwrap();
    let lab = Lab::start_hiding("stack-names", 1, 0, &[dir.path()]);
    let [drover, docker] = Client::both(&lab, "m1");
    drover.load("busybox");
    drover.run("network create -d overlay --subnet 10.82.0.0/24 proxy").success();
    let stack = |client: Client<'_>, verb: &str, name: &str, text: &str| {
        std::fs::write(dir.path().join("compose.yaml"), text).unwrap();
        let line = format!("{} stack {verb} --resolve-image never -c compose.yaml {name}", client.program);
        let output = lab.workstation("m1", dir.path(), &line);
        output.stderr.clone() + &output.success()
    };
    let query = |name: &str| format!("exec shop_web.1 nslookup -type=a {name}.");
    let resolve = |name: &str, expected: &str| drover.wait_for_output(&query(name), expected);

    assert!(!stack(drover, "deploy -d", "blog", BLOG).contains("ambiguous"));
    let outputs = [
        stack(drover, "plan", "shop", SHOP),
        stack(drover, "deploy -d", "shop", SHOP),
        stack(drover, "plan", "blog", BLOG),
        stack(docker, "deploy", "blog", BLOG),
    ];

    resolve("tasks.blog_db", SHARED);
    for name in ["db", "tasks.db", "shop-db"] {
        assert!(!resolve(name, OWN).contains(SHARED), "{name}");
    }
    outputs.iter().for_each(|output| assert!(output.contains(WARNING), "{output}"));
    // Until the task serves, the name of its service is its own address.
    let interfaces = drover.run("exec shop_web.1 ip -4 addr").success();
    let is_task =
        |answer: &str| answer.split_whitespace().any(|word| interfaces.contains(&format!("inet {word}/24")));
    let (serving, _) = eventually("the task gets the virtual IP", || {
        let answer = resolve("web", SHARED);
        if is_task(&answer) { Err(answer) } else { Ok(answer) }
    });
    let first = drover.wait_for_output("exec shop_web.1 cat /t/first", "Address: 10.");
    assert!(first == serving || is_task(&first), "{first}");
    assert_eq!(resolve("web", SHARED), resolve("shop_web", SHARED).replace("shop_web", "web"));

    drover.run("service scale -d shop_db=0").success();
    eventually("the name has no tasks", || {
        let answer = drover.run(&query("tasks.db")).stdout;
        if answer.contains("Address: 10.") { Err(answer) } else { Ok(()) }
    });
    lab.run_lab("kill", &["--daemon", "m1"]).success();
    lab.run_lab("start", &["m1"]).success();

    assert!(resolve("db", "Address: 10.").contains(OWN));
}
