//! The stack of `compose.yaml`, under load.

use std::collections::{BTreeMap, BTreeSet};

use crate::operate::upgrade::Workload;
use crate::support::{Client, Lab, Load, Service, Site, eventually, fetch_from_replicas, tests_dir};

const ROUTE_PORT: u16 = 80;
const RECORDS_PORT: u16 = 8081;
const SECRET: &str = "sesame";
/// One more than the compose file has, so that each deployment scales down.
const SCALED_REPLICAS: usize = 3;

/// A stack that is changed between the replacements of binaries, beside a workload that is never changed.
pub struct Shop<'a> {
    lab: &'a Lab,
    /// The number of deployments.
    version: usize,
    /// The processes of all containers after the last change.
    containers: BTreeMap<String, BTreeSet<u32>>,
    workload: Workload,
    route_loads: [Load; 2],
}

impl<'a> Shop<'a> {
    /// Deploys the first version, and starts the load.
    pub fn start(client: Client<'a>) -> Self {
        let Client { lab, host, program } = client;
        client.load("busybox");
        client.run("tag busybox localhost:5000/busybox").success();
        client.run("push localhost:5000/busybox").success();
        lab.sh(host, &format!("printf {SECRET} | {program} secret create token -")).success();
        let workload = Workload::start(lab);
        let containers = deploy_and_scale(client, 1);
        let hosts = lab.addresses(&lab.hosts());
        // A replaced proxy ends its HTTP connections with a response. The TCP connections of the workload must stay.
        let route_loads = [Load::start(&hosts, ROUTE_PORT), Load::start_reconnecting(&hosts, ROUTE_PORT)];
        Self { lab, version: 1, containers, workload, route_loads }
    }

    /// Asserts that no container was restarted since the last change, then deploys the next version and scales it.
    pub fn change(&mut self, client: Client) {
        self.assert_same_containers();
        self.version += 1;
        self.containers = deploy_and_scale(client, self.version);
    }

    /// Asserts that no request has failed, no connection was closed, and only the changes have replaced containers.
    /// Removes the stack.
    pub fn assert_undisturbed(self) {
        self.assert_same_containers();
        for load in self.route_loads {
            println!("{}", load.stop().assert_no_failures());
        }
        let records = Service::named(self.lab, "m1", "shop_records").tasks().unwrap();
        assert_eq!(records.len(), 1, "{records:#?}");
        assert_records(self.lab, self.version);
        self.lab.drover("m1", "stack rm shop").success();
        self.workload.assert_undisturbed(self.lab);
    }

    fn assert_same_containers(&self) {
        eventually(&format!("these processes run: {:?}", self.containers), || {
            let containers = self.lab.all_containers();
            if containers == self.containers { Ok(()) } else { Err(format!("{containers:?}")) }
        });
    }
}

/// Runs a command of `stack` that takes the compose file.
pub fn run_with_compose_file(client: Client, command: &str, version: usize) -> String {
    let file = tests_dir().join("e2e/previous_release/compose.yaml");
    let args = format!("VERSION={version} {} stack {command} -c {} shop", client.program, file.display());
    client.lab.run_program(client.host, "env", &args).success()
}

/// Returns the processes of all containers afterwards.
fn deploy_and_scale(client: Client, version: usize) -> BTreeMap<String, BTreeSet<u32>> {
    let Client { lab, host, program: _ } = client;
    let api = Service::named(lab, host, "shop_api");
    let former_tasks = api.tasks().unwrap_or_default();

    run_with_compose_file(client, "deploy --detach=false", version);
    client.run(&format!("service scale shop_api={SCALED_REPLICAS}")).success();

    let (tasks, _) = api.wait_until_running(SCALED_REPLICAS);
    assert!(tasks.iter().all(|task| former_tasks.iter().all(|former| former.id != task.id)), "{tasks:#?}");
    assert_records(lab, version);
    // The workload has a container on each host, and `records` has one.
    let count = lab.hosts().len() + SCALED_REPLICAS + 1;
    let settled = || {
        let containers = lab.all_containers();
        let processes: usize = containers.values().map(BTreeSet::len).sum();
        // Only `records` has an init process.
        let is_settled = containers.len() == count && processes == count + 1;
        if is_settled { Ok(containers) } else { Err(format!("{containers:?}")) }
    };
    let (containers, _) = eventually("replaced containers have ended", settled);
    for address in lab.addresses(&lab.hosts()) {
        eventually("all replicas answer", || fetch_from_replicas(address, ROUTE_PORT, SCALED_REPLICAS));
    }
    containers
}

/// Asserts that the job has run once per version, with its secret, and that the volume has kept its lines.
fn assert_records(lab: &Lab, version: usize) {
    let expected: String = (1..=version).map(|version| format!("{version} {SECRET}\n")).collect();
    let site = Site::at(lab.address("m1"), RECORDS_PORT);
    assert_eq!(site.wait_for_page("/versions", &[&expected]), expected);
}
