//! Services, jobs and stacks in the web interface, with all their actions.

use serde_json::{Value, json};

use crate::support::{BackgroundProcess, Browser, Client, Lab, eventually};

const SHOP: &str = "
services:
  web:
    image: drover/whoami
    environment: ['RELEASE=${RELEASE}', 'CLIENT=${PATH:-unset}']
    secrets: [key]
    deploy: {labels: ['drover.route=http://shop.test', drover.route.port=8080], update_config: {monitor: 100ms}}
secrets:
  key: {file: ./key.bin}
";
const PROJECT: &str = "
x-drover-release: {failure_action: rollback}
services:
  web:
    image: busybox
    command: httpd -f -p 8080
    stop_signal: SIGKILL
    depends_on: [db]
    secrets: [key]
    volumes: ['./conf:/conf:ro', './data:/data']
    x-drover-routes: [{url: 'http://shop.test', port: 8080}]
    deploy: {update_config: {monitor: 100ms}}
  db: {image: busybox, command: sleep 999, stop_signal: SIGKILL, volumes: ['db:/db']}
volumes:
  db: {labels: {drover.access: exclusive}}
secrets:
  key: {file: key}
";
const ENVIRONMENT: &str = ".Spec.TaskTemplate.ContainerSpec.Env";

/// A browser on the interface of a cluster with one manager.
struct Session {
    browser: Browser,
    _ui: BackgroundProcess,
    lab: Lab,
}

impl Session {
    fn start(name: &str) -> Self {
        Self::of(Lab::start(name, 1, 0))
    }

    fn of(lab: Lab) -> Self {
        let (ui, link) = lab.open_ui(&lab.socket("m1"));
        let browser = Browser::start();
        browser.open(&link);
        Self { browser, _ui: ui, lab }
    }

    fn drover(&self, args: &str) {
        self.lab.drover("m1", args).success();
    }

    #[track_caller]
    fn has_field(&self, service: &str, field: &str, text: &str) {
        self.lab
            .sh("m1", &format!("drover service inspect -f '{{{{json {field}}}}}' {service}"))
            .prints(&[text]);
    }

    #[track_caller]
    fn shows(&self, css: &str, parts: &[&str]) -> String {
        self.browser
            .wait_for(css, &format!("has {parts:?}"), |text| parts.iter().all(|part| text.contains(part)))
    }

    /// Replaces the text of the last field with a name, as by pasting.
    #[track_caller]
    fn fill(&self, name: &str, text: &str) {
        let script = "const field = [...document.getElementsByName(arguments[0])].at(-1);
            if (field) field.value = arguments[1];
            return field?.dispatchEvent(new Event('input', { bubbles: true }))";
        let fill = || self.browser.run(script, &[name.into(), text.into()]).as_bool().ok_or_else(String::new);
        eventually(&format!("there is a field {name}"), fill);
    }

    /// Confirms a dialog that has some texts, and waits for the change.
    #[track_caller]
    fn confirm(&self, button: &str, parts: &[&str]) {
        self.shows("dialog", parts);
        self.browser.click(button);
        self.browser.wait_for("dialog", "is closed", str::is_empty);
    }

    /// Sends a command to `drover ui` as a script of the page could, and returns the status and the body.
    fn post(&self, command: Value) -> String {
        let script = "const body = JSON.stringify(arguments[0]);
            return fetch('../client/stack', { method: 'POST', body }).then(async it => `${it.status} ${await it.text()}`)";
        self.browser.run(script, &[command]).as_str().unwrap().to_owned()
    }
}

#[test]
fn services_and_jobs_are_operated_from_a_browser() {
    let page = Session::start("web-services");
    Client { lab: &page.lab, host: "m1", program: "drover" }.load("busybox");
    let job = "service create -d --no-resolve-image --mode replicated-job --restart-condition none";
    page.drover(&format!("{job} --name good busybox true"));
    page.drover(&format!("{job} --name bad busybox false"));
    page.drover(&format!("{job} --name report --schedule @yearly busybox true"));
    page.drover("service create -d --no-resolve-image --name crash --restart-delay 1s busybox false");
    page.drover(
        "service create -d --name idle -p 8081:8080 --autoscale 0..1 --autoscale-down-delay 1s drover/whoami",
    );

    create_and_scale(&page);
    remove_a_crashing_service(&page);
    change_the_environment_beside_another_client(&page);
    change_the_image_and_go_back(&page);
    run_and_pause_a_job(&page);

    page.browser.go("services/idle/timeline");
    page.shows("main", &["from 1 to 0 replicas: ", "revision 1: create"]);
    page.browser.audit("service-timeline");
    page.browser.go("services/idle/charts");
    page.shows(".marks", &["deployment", "scaling"]);
}

fn create_and_scale(page: &Session) {
    page.browser.go("services");
    page.browser.click("Deploy a service");
    page.fill("name", "web");
    page.fill("image", "drover/whoami");
    page.confirm("Deploy", &["1 task on m1", "drover service create --name web --replicas 1 drover/whoami"]);
    page.browser.click("Scale");
    page.fill("replicas", "2");
    page.confirm("Scale", &["2 tasks on m1", "drover service scale web=2"]);
    page.shows(".page-head", &["healthy", "2 of 2 replicas"]);
}

fn remove_a_crashing_service(page: &Session) {
    page.browser.go("services/crash");
    page.shows("main", &["crashing", " restarts", "Remedy", "Earlier tasks"]);
    page.browser.audit("service-crashing");
    page.browser.click("Remove");
    page.confirm("Remove", &["drover service rm crash"]);
    page.browser
        .wait_for("table", "lacks the service", |text| text.contains("web") && !text.contains("crash"));
    page.browser.go("activity?q=crash");
    page.shows("table", &["removed\troot"]);
}

fn change_the_environment_beside_another_client(page: &Session) {
    page.browser.go("services/web/specification");
    page.browser.click("Change environment");
    page.browser.click("Add a variable");
    page.fill("name", "GREETING");
    page.fill("value", "<b>it's $5</b>");
    assert!(!page.shows("dialog", &["Show values", "--env-add"]).contains("GREETING=<"));
    page.browser.click("Show values");
    page.shows(".diff", &["GREETING=<b>it's $5</b>"]);
    let command = page.shows("dialog .command code", &["--env-add"]);
    page.browser.audit("service-environment");

    page.drover("service update -d --env-add OTHER=1 web");
    page.browser.click("Update");
    page.shows("dialog", &["update out of sequence"]);
    page.browser.click("Preview again");
    page.confirm("Update", &[]);

    page.shows(".specification", &["OTHER", "<b>it's $5</b>"]);
    page.browser.audit("service-specification");
    page.drover("service update -d --update-failure-action pause --env-rm GREETING web");
    page.lab.sh("m1", &format!("{command} -d")).success();
    page.has_field("web", ENVIRONMENT, "it's $5");
}

fn change_the_image_and_go_back(page: &Session) {
    let image = ".Spec.TaskTemplate.ContainerSpec.Image";
    page.browser.click("Change image");
    page.fill("image", "127.0.0.1:1/missing");
    page.browser.click("Update");
    page.shows("dialog", &["127.0.0.1:1/missing:latest cannot be resolved"]);
    page.has_field("web", image, "drover/whoami");
    page.fill("image", "busybox");
    page.confirm("Update", &["drover service update --image busybox web"]);
    page.has_field("web", image, "busybox:latest@sha256:");

    page.browser.click("Roll back");
    page.confirm("Roll back", &["drover/whoami", "drover service rollback web"]);
    page.has_field("web", image, "drover/whoami");

    page.browser.go("services/web/revisions?sort=Revision");
    page.browser.click("Restore");
    page.confirm("Roll back", &["drover service rollback --to 1 web"]);
    page.has_field("web", ENVIRONMENT, "null");

    page.browser.click("Restart");
    page.confirm("Restart", &["drover service update --force web"]);
    page.has_field("web", ".Spec.TaskTemplate.ForceUpdate", "1");
}

fn run_and_pause_a_job(page: &Session) {
    page.browser.go("jobs");
    page.shows("table", &["good\tcompleted", "bad\tfailed", "report\tscheduled", "@yearly"]);
    page.browser.click("report");
    page.browser.click("Run now");
    page.confirm("Run", &["drover service run report"]);
    page.shows("table", &["(manual)\tcompleted"]);
    page.browser.audit("job");
    for (verb, state) in [("Pause", "paused"), ("Resume", "scheduled")] {
        page.browser.click(verb);
        page.confirm(verb, &["--schedule-paused"]);
        page.shows(".page-head .tag", &[state]);
    }
}

#[test]
fn stack_is_deployed_through_its_plan() {
    let page = Session::start("web-stacks");
    let dir = tempfile::tempdir().unwrap();
    let key = dir.path().join("key.bin").display().to_string();
    std::fs::write(&key, [0xff, 0, 0xfe]).unwrap();
    let plan = |release: &str| {
        page.fill("compose", SHOP);
        page.fill("variables", &format!("RELEASE={release}"));
        page.browser.type_into("input[type=file]", &key);
        page.shows(".attachment", &["3 B"]);
        page.browser.click("Show the plan");
    };
    page.browser.go("deploy/shop");
    refuse_invalid_projects(&page, &key);

    plan("alpha");
    page.confirm("Deploy", &["network shop_default", "secret shop_key", "1 task on m1", "--check-index="]);
    page.shows(".page-head", &["http://shop.test", "1 of 1 replica"]);
    page.has_field("shop_web", ENVIRONMENT, r#"["CLIENT=unset","RELEASE=alpha"]"#);
    page.browser.audit("stack");

    page.browser.click("Deploy a compose file");
    plan("beta");
    assert!(!page.shows("dialog", &["RELEASE="]).contains("RELEASE=alpha"));
    page.browser.click("Show values");
    page.shows("dialog", &["RELEASE=beta", "restarts 1 task"]);
    page.browser.audit("stack-plan");
    page.drover("service scale -d shop_web=2");
    page.browser.click("Deploy");
    page.shows("dialog", &["has changed since it was planned"]);
    page.has_field("shop_web", ENVIRONMENT, "RELEASE=alpha");
    page.browser.click("Preview again");
    page.confirm("Deploy", &[]);
    page.has_field("shop_web", ENVIRONMENT, "RELEASE=beta");

    page.browser.click("Revisions");
    page.browser.click("Restore");
    page.confirm("Roll back", &["drover stack rollback --to 1 shop"]);
    page.has_field("shop_web", ENVIRONMENT, "RELEASE=alpha");

    store_variables(&page);
    look_without_permission_to_change(&page);
    edit_beside_another_client(&page);
    page.browser.click("Remove");
    page.confirm("Remove", &["service shop_web", "may have no other copy", "drover stack rm shop"]);
    page.shows("main", &["There are no stacks"]);
}

/// Ends without variables, and on the page on which it has begun.
fn store_variables(page: &Session) {
    page.browser.go("stacks/shop/variables");
    page.browser.click("Import a .env");
    page.fill("text", "RELEASE='a b'");
    page.confirm("Store", &["drover stack env import shop"]);
    page.shows("table", &["RELEASE"]);
    page.browser.click("Change");
    page.fill("value", "$gamma");
    page.confirm("Store", &["RELEASE would be changed"]);
    page.browser.audit("stack-variables");
    assert!(!page.shows("table", &["RELEASE"]).contains("gamma"));
    page.browser.click("Show values");
    page.shows("table", &["$gamma"]);
    page.lab.drover("m1", "stack env ls shop").prints(&["$gamma"]);
    page.browser.click("Unset");
    page.confirm("Unset", &["read .env again"]);
    page.shows("main", &["There are no stored variables"]);
    page.browser.go("stacks/shop/revisions");
}

#[test]
fn edit_keeps_the_settings_and_files_of_a_stack_and_dialogs_accept_risks() {
    let dir = tempfile::tempdir().unwrap();
    let page = Session::of(Lab::start_hiding("web-edit", 1, 0, &[dir.path()]));
    Client { lab: &page.lab, host: "m1", program: "drover" }.load("busybox");
    std::fs::write(dir.path().join("compose.yaml"), PROJECT).unwrap();
    let deploy = |edit: &str| {
        let line = format!("{edit}; drover stack deploy --detach=false --message 'by {edit}' shop");
        page.lab.workstation("m1", dir.path(), &line).success()
    };
    deploy("mkdir conf data && echo first | tee key conf/a data/b");
    deploy("echo second >key");

    // The return to the earlier secret needs no acceptance.
    page.browser.go("stacks/shop");
    page.browser.click("Roll back");
    page.confirm("Roll back", &["shop_key.2 is replaced by shop_key"]);
    page.lab.sh("m1", "drover stack wait shop").success();

    edit_and_fail(&page);
    page.lab.sh("m1", "drover exec shop_web cat /conf/a /data/b").prints(&["first\nfirst"]);
    accept_risks(&page);
}

fn edit_and_fail(page: &Session) {
    let file = plan_edit(page, "", "");
    assert!(file.contains("x-drover-routes") && file.contains("depends_on:\n"), "{file}");
    assert!(!file.contains("subnet") && !file.contains("warning"), "{file}");
    let plan = page.shows("dialog .preview", &["keep", "service shop_web"]).to_lowercase();
    assert!(!plan.contains("update") && !plan.contains("warning"), "{plan}");
    page.browser.click("Cancel");

    plan_edit(page, "- httpd", "- htpd");
    page.shows("dialog", &["htpd"]);
    page.browser.click("Deploy");
    page.shows("dialog", &["stack shop was rolled back to revision 3"]);
    page.browser.click("Cancel");
    page.browser.go("stacks/shop/revisions");
    page.shows(
        "table",
        &["by echo second >key", "shop_web: update rolled back", "automatic rollback\tsucceeded"],
    );
    page.browser.audit("stack-revisions");
}

fn accept_risks(page: &Session) {
    let accept = |risk: &str| page.browser.type_into(&format!("dialog [name={risk}]"), " ");
    page.browser.go("services/shop_db");
    page.browser.click("Scale");
    page.fill("replicas", "2");
    let refusal = page.shows("dialog", &["risk two-writers", "keep one replica"]);
    assert!(!refusal.contains("Accept the risk"), "{refusal}");
    page.browser.click("Cancel");

    plan_edit(page, "port: 8080", "allow: 192.0.2.1\n        port: 8080");
    page.confirm("Deploy", &["drover.route.allow"]);
    plan_edit(page, "allow:", "deny:");
    accept("removed-restriction");
    page.confirm("Deploy", &["drover.route.deny"]);
    page.has_field("shop_web", ".Spec.Labels", "drover.route.deny");

    page.browser.go("stacks/shop/revisions?sort=Revision");
    page.browser.click("Restore");
    page.shows("dialog", &["Accept the risk removed-restriction"]);
    page.browser.audit("stack-rollback-risk");
    page.browser.type_into("[name=imagesOnly]", " ");
    page.shows("dialog", &["The images of revision 1", "--images-only shop"]);
    page.browser.type_into("[name=imagesOnly]", " ");
    accept("removed-restriction");
    page.confirm("Roll back", &["Revision 1 is restored", "shop --accept-risk removed-restriction"]);
    page.lab.sh("m1", "drover stack wait shop").success();
    assert!(!page.lab.sh("m1", "drover stack export shop").success().contains("192.0.2.1"));
}

/// Replaces a text in the editor of the stack, opens the plan, and returns the file as it was.
fn plan_edit(page: &Session, from: &str, to: &str) -> String {
    page.browser.go("stacks/shop");
    page.browser.click("Edit");
    page.shows("main", &["Show the plan"]);
    let file = page.browser.run("return document.querySelector('[name=compose]').value", &[]);
    let file = file.as_str().unwrap();
    page.fill("compose", &file.replace(from, to));
    page.browser.click("Show the plan");
    file.to_owned()
}

fn edit_beside_another_client(page: &Session) {
    page.lab.sh("m1", "drover service update -d --env-add 'PRICE=$5 #a' shop_web").success();
    page.browser.click("Edit");
    page.shows("main", &["Show values"]);
    let file = page.browser.run("return document.querySelector('[name=compose]').value", &[]).to_string();
    assert!(file.contains("<hidden web.PRICE>") && !file.contains("alpha"), "{file}");
    page.browser.click("Show the plan");
    assert!(!page.shows("dialog", &["keep", "service shop_web"]).contains("TaskTemplate"));
    page.browser.click("Cancel");

    page.drover("service update -d --env-rm PRICE shop_web");
    page.browser.click("Show the plan");
    page.shows("dialog", &["has changed since you began"]);
    page.browser.type_into("[name=overwrite]", " ");
    page.confirm("Deploy", &["PRICE="]);
    page.has_field("shop_web", ENVIRONMENT, "PRICE=$5 #a");
}

fn refuse_invalid_projects(page: &Session, file_of_client: &str) {
    page.browser.audit("stack-deploy");
    for (text, error) in [
        (SHOP.replace("./key.bin", file_of_client), "add a file with this path"),
        ("services: {web: {imag: a}}".to_owned(), "compose.yaml:1:"),
        ("services: {web: {image: drover/whoami, volumes: ['../data:/data']}}".to_owned(), "absolute"),
    ] {
        page.fill("compose", &text);
        page.browser.click("Show the plan");
        page.shows("dialog .notice.bad", &[error]);
        page.browser.click("Cancel");
    }
}

fn look_without_permission_to_change(page: &Session) {
    let before = page.browser.run("return location.href", &[]);
    let (_ui, link) = page.lab.open_ui(&page.lab.host_dir("m1").join("drover-read.sock"));
    page.browser.open(&link);
    for (path, text) in [
        ("services/shop_web", "shop_web.1"),
        ("services/shop_web/specification", "***"),
        ("stacks/shop/revisions", "rollback to 1"),
    ] {
        page.browser.go(path);
        if path.ends_with("specification") {
            page.browser.click("Show values");
        }
        assert!(!page.shows("main", &[text]).contains("alpha"));
        assert_eq!(page.browser.run("return document.querySelectorAll('[data-action]').length", &[]), 0);
    }
    page.browser.click("Changes");
    page.shows("dialog", &["No visible field differs"]);
    let response = page.post(json!({"Command": "rm", "Stack": "shop"}));
    assert!(response.starts_with("422 "), "{response}");
    page.drover("service inspect shop_web");
    page.browser.open(before.as_str().unwrap());
}
