//! What remedies say, and when they have a command.

#![allow(clippy::unwrap_used, reason = "a failed unwrap is a failed test")]

#[path = "remedies/audit.rs"]
mod audit;
#[path = "remedies/backups.rs"]
mod backups;
#[path = "remedies/standbys.rs"]
mod standbys;

use std::sync::Arc;
use std::time::Duration;

use model::{
    Cluster, ErrorDetail, Listeners, Meta, RequestCounts, Revision, RevisionAction, RevisionId,
    RevisionState, Service, SpecVersion, StatusText, Task, Timestamp, User, UserRole, Verdict, VerdictState,
};
use problem::node_report::requests::{FailingRequests, RequestFault};
use problem::node_report::{NodeReport, Reports};
use problem::{Kind, Problem, Severity};
use store::{Change, Object, View};
use testkit::notation::{NOW, node, parse};

const DAY: Duration = Duration::from_secs(24 * 3600);

fn find_at(view: &View, reports: &Reports, now: Timestamp, kind: Kind) -> Option<Problem> {
    diagnosis::problems(view, reports, now).into_iter().map(audit::checked).find(|it| it.is(kind))
}

fn find(view: &View, kind: Kind) -> Option<Problem> {
    find_at(view, &Reports::new(), NOW, kind)
}

fn put(view: &mut View, object: impl Into<Object>) {
    view.apply_unchecked(&Change::Put(object.into()));
}

fn service(view: &View, name: &str) -> Service {
    Service::clone(view.service_by_name(name).unwrap())
}

fn with_tasks(text: &str, change: impl Fn(&mut Task)) -> View {
    let mut view = parse(text);
    for task in view.clone().tasks() {
        let mut task = Task::clone(task);
        task.meta.updated_at = task.status.at;
        change(&mut task);
        put(&mut view, task);
    }
    view
}

fn revision(service: &Service, number: u32, action: RevisionAction) -> Revision {
    Revision {
        id: RevisionId { service: service.id, number },
        meta: Meta::default(),
        stack_number: 0,
        at: NOW,
        user: String::new(),
        deployment: String::new(),
        action,
        restored_stack_number: None,
        state: RevisionState::Succeeded,
        spec: service.spec.clone(),
        registry_auth: None,
        served_ports: Default::default(),
    }
}

#[test]
fn manual_has_a_row_for_each_kind() {
    let manual = include_str!("../../../../docs/reference/problems.md");

    for kind in Kind::ALL {
        assert!(manual.contains(&format!("\n| `{}` |", kind.as_str())), "{kind:?}");
    }
}

#[test]
fn each_start_error_has_its_own_step() {
    let script = |has_crlf| ErrorDetail::MissingInterpreter { interpreter: "/bin/bash".into(), has_crlf };
    for (detail, step) in [
        (script(true), "to LF"),
        (script(false), "install /bin/bash"),
        (ErrorDetail::OtherArchitecture { program: "arm64".into(), node: "amd64".into() }, "linux/amd64"),
        (ErrorDetail::MissingBindSource { path: "/a".into(), is_target_file: true }, "the file /a on a"),
        (ErrorDetail::LogCollectorUnreachable, "--log-opt"),
        (ErrorDetail::SubnetExhausted { network: "back".into() }, "larger --subnet"),
    ] {
        let is_waiting = matches!(detail, ErrorDetail::SubnetExhausted { .. });
        let (task, kind) =
            if is_waiting { ("1 new", Kind::Unschedulable) } else { ("1→a rejected", Kind::StartFailed) };
        let error = StatusText::with_detail("error", Some(detail));
        let view = with_tasks(&format!("node a | web : {task}"), |task| task.status.err = error.clone());

        let text = find(&view, kind).unwrap().remedy.text;

        assert!(text.contains(step), "{text}");
        assert_eq!(diagnosis::explain(&view, &service(&view, "web"), NOW).findings[0].help, text);
    }
}

#[test]
fn lost_label_is_restored_only_on_the_node_of_the_data() {
    let command = format!("drover node update --label-add db=1 {}", node("b").id);
    for (rest, has_command) in [
        (", 1→b shutdown to-shutdown", true),
        ("", false),
        (", 1→c shutdown to-shutdown", false),
        (", 1→b shutdown to-shutdown | other x0 where=node.labels.db==1", false),
    ] {
        let db = "db bind=/data where=node.labels.db==1 : 1 pending err=no";
        let view = with_tasks(&format!("node a | node b | node c drain | {db}{rest}"), |task| {
            task.running_since = task.node.map(|_| NOW);
        });

        let remedy = find(&view, Kind::Unschedulable).unwrap().remedy;
        let findings = format!("{:?}", diagnosis::explain(&view, &service(&view, "db"), NOW).findings);

        assert_eq!(remedy.command.as_ref(), has_command.then_some(&command), "{rest}");
        assert!(!findings.contains("--constraint-rm") && !findings.contains("--label-add"), "{findings}");
    }
}

#[test]
fn slow_start_gets_two_minutes() {
    for (tasks, open, expected) in [
        ("40s, 1→a shutdown to-shutdown", Some(9010), None),
        ("121s, 1→a shutdown to-shutdown", Some(9010), Some(Severity::Critical)),
        ("40s", Some(9010), Some(Severity::Warning)),
        ("121s", Some(9010), Some(Severity::Critical)),
        ("40s", None, Some(Severity::Warning)),
        ("121s", None, Some(Severity::Critical)),
    ] {
        let view = with_tasks(&format!("node a | web publish=1:8080 : 1→a running {tasks}"), |task| {
            let port: Option<u16> = if task.is_live() { open } else { Some(8080) };
            task.status.listeners =
                Some(Arc::new(Listeners { open: port.into_iter().collect(), ..Listeners::default() }));
        });

        let faults = vec![(RequestFault::Refused, 9)];
        let failing = FailingRequests {
            faults,
            is_outage: true,
            last_versions: [0].into(),
            ..FailingRequests::default()
        };
        let requests = [(service(&view, "web").id.to_string(), failing)].into();
        let with_clients = Reports::from([(node("a").id, NodeReport { requests, ..NodeReport::default() })]);

        let severity =
            |reports: &Reports| find_at(&view, reports, NOW, Kind::NotListening).map(|it| it.severity);
        assert_eq!(severity(&Reports::new()), expected, "{tasks}");
        assert_eq!(severity(&with_clients), expected.and(Some(Severity::Critical)), "{tasks}");
    }
}

#[test]
fn rollback_is_a_command_only_without_a_risk() {
    for (words, old_errors, has_command) in [
        ("previous=v1", 0, true),
        ("volume-ro=data previous=v1", 0, true),
        ("previous=v1", 50, false),
        ("previous=v2", 0, false),
        ("volume=data previous=v1", 0, false),
        ("bind=/data previous=v1", 0, false),
        ("previous=v1 drover.route.allow=10.0.0.0/8", 0, false),
        ("previous=v1 publish=1:80", 0, false),
        ("stack=shop previous=v1 | migrate job=1/1 stack=shop", 0, false),
    ] {
        let mut view = parse(&format!("node a | web v3 {words}"));
        let mut web = service(&view, "web");
        // The notation gives both versions the same labels and ports.
        let previous = testkit::notation::previous_spec_mut(&mut web);
        previous.labels.edit(|labels| labels.retain(|name, _| name != "drover.route.allow"));
        previous.endpoint.ports.clear();
        web.request_check.verdicts.push(Verdict {
            version: web.spec_version,
            baseline: SpecVersion(1),
            state: VerdictState::Worse,
            is_failing: true,
            old: RequestCounts { requests: 100, errors: old_errors },
            ..Verdict::default()
        });
        put(&mut view, web);

        assert_eq!(
            find(&view, Kind::RequestsFailing).unwrap().remedy.command.is_some(),
            has_command,
            "{words}"
        );
    }
}

#[test]
fn errors_are_attributed_to_the_change_with_which_they_began() {
    const WEB: &str = "web stack=shop x2 : 1→a running";
    for (cluster, updated, seconds, expected) in [
        ("node a | WEB", "web", 5_i64, "since revision 4:"),
        ("node a | WEB", "web", -5, "fail:"),
        ("node a | WEB", "web", 61, "fail:"),
        ("node a | WEB | api stack=shop", "api", 5, "since the update of api:"),
        ("node a | WEB | api stack=shop", "web api", 5, "since revision 4, which was released with api:"),
        ("node a | WEB | api", "api", 5, "fail:"),
        ("node a | node b down | WEB, 2→b running to-shutdown", "", -5, "since node b is down:"),
        ("node a | WEB, 2→a running", "", 5, "since the scaling to 2 replicas:"),
        ("node a | WEB, 2→a running", "", 61, "fail:"),
    ] {
        let mut view = with_tasks(&cluster.replace("WEB", WEB), |task| task.meta.created_at = NOW);
        for node in view.clone().nodes() {
            let meta = model::Meta { updated_at: NOW, ..node.meta };
            put(&mut view, model::Node { meta, ..model::Node::clone(node) });
        }
        for name in updated.split_whitespace() {
            let mut service = service(&view, name);
            service.revisions.active = Some(4);
            put(&mut view, Revision { stack_number: 2, ..revision(&service, 4, RevisionAction::Update) });
            put(&mut view, service);
        }
        let failing = FailingRequests {
            since: problem::milliseconds(NOW) + seconds * 1000,
            faults: vec![(RequestFault::Status(500), 9)],
            is_outage: true,
            last_versions: [0].into(),
            ..FailingRequests::default()
        };
        let requests = [(service(&view, "web").id.to_string(), failing)].into();
        let reports = [(node("a").id, NodeReport { requests, ..NodeReport::default() })].into();

        let found = find_at(&view, &reports, NOW, Kind::RequestsFailing).unwrap();

        assert!(found.cause.contains(expected), "{cluster}, {updated}, {seconds}: {}", found.cause);
        assert_eq!(found.remedy.command, None);
    }
}

#[test]
fn automatic_rollback_is_a_problem_for_a_day_or_until_the_next_revision() {
    let mut view = parse("node a | web : 1→a running");
    let web = service(&view, "web");
    put(&mut view, revision(&web, 3, RevisionAction::AutomaticRollback));

    let found = find(&view, Kind::RolledBack).unwrap();
    assert!(!found.is_advisory());
    assert_eq!(diagnosis::Summary::of(&view, &web, &[&found]).state.as_str(), "healthy");
    assert_eq!(find_at(&view, &Reports::new(), NOW.plus(DAY), Kind::RolledBack), None);
    put(&mut view, revision(&web, 4, RevisionAction::Rollback));
    assert_eq!(find(&view, Kind::RolledBack), None);
}

#[test]
fn stopped_dependency_gets_its_earlier_replicas() {
    let mut view = parse("db x0 | web after=db");
    put(&mut view, revision(&service(&parse("db x3"), "db"), 1, RevisionAction::Create));

    assert!(find(&view, Kind::DependencyStopped).unwrap().remedy.command.unwrap().ends_with(" db=3"));
    for text in ["db x0 | web x0 after=db", "db x0 drover.autoscale=0..2 | web after=db"] {
        assert_eq!(find(&parse(text), Kind::DependencyStopped), None, "{text}");
    }
}

#[test]
fn labels_of_traefik_need_a_reader() {
    for (image, words, is_ignored) in
        [("traefik/whoami", "", true), ("traefik:3", "", false), ("own", "host=443:443", false)]
    {
        let mut view = parse(&format!("web | other {words}"));
        let (mut web, mut other) = (service(&view, "web"), service(&view, "other"));
        web.spec.labels.insert("traefik.enable".into(), "true".into());
        other.spec.task.container.image = image.into();
        put(&mut view, web.clone());
        put(&mut view, other);

        assert_eq!(find(&view, Kind::RouteIgnored).is_some(), is_ignored, "{image}");
        assert_eq!(diagnosis::ignored_route_warning(&view, &web).is_some(), is_ignored, "{image}");
    }
}

#[test]
fn settings_and_age_of_the_cluster_decide_its_problems() {
    let mut view = parse("cluster | node a manager down | web x0");
    let mut cluster = Cluster::clone(view.cluster().unwrap());
    let user = User {
        role: UserRole::Deploy,
        stacks: Vec::new(),
        grants: Vec::new(),
        has_restricted_reads: false,
        addresses: Vec::new(),
        certificate_digest: Vec::new(),
        previous_certificates: Vec::new(),
        created_at: NOW,
        expires_at: NOW.plus(90 * DAY),
    };
    cluster.users.insert("ci".into(), user);
    (cluster.spec.autolock, cluster.meta.created_at) = (true, NOW);
    put(&mut view, cluster);

    let is_advice = |kind| {
        [0_u32, 80, 91, 105].map(|days| {
            find_at(&view, &Reports::new(), NOW.plus(days * DAY), kind).map(|it| it.is_advisory())
        })
    };

    assert_eq!(is_advice(Kind::UserCertificateExpiring), [None, Some(false), Some(false), None]);
    assert_eq!(is_advice(Kind::NoBackup), [None, Some(true), Some(true), Some(true)]);
    assert_eq!(find(&view, Kind::NodeDown).unwrap().remedy.command.unwrap(), "drover swarm unlock");
}

#[test]
fn rollback_returns_to_the_last_revision_that_has_answered() {
    for (replicas, expected) in [(1, Some("drover service rollback --detach web --to 1")), (0, None)] {
        let mut view = parse(&format!("node a | web v3 x{replicas}"));
        let mut web = service(&view, "web");
        for number in 1..=3 {
            web.spec.task.force_update += 1;
            put(&mut view, revision(&web, number, RevisionAction::Update));
        }
        for (revision, state, errors) in [(2, VerdictState::Worse, 0), (3, VerdictState::Passed, 30)] {
            let (version, baseline) = (SpecVersion(revision), SpecVersion(revision - 1));
            let old = RequestCounts { requests: 30, errors };
            web.request_check.record(Verdict {
                revision,
                version,
                baseline,
                state,
                old,
                is_failing: true,
                ..Verdict::default()
            });
        }
        web.revisions.active = Some(3);
        put(&mut view, web);

        assert_eq!(
            find(&view, Kind::RequestsFailing).map(|it| it.remedy.command.unwrap()).as_deref(),
            expected
        );
    }
}

#[test]
fn scale_starts_only_the_task_template_that_has_succeeded() {
    for (variable, state, has_command) in [
        (None, RevisionState::Succeeded, true),
        (Some("DATA=/15"), RevisionState::Succeeded, false),
        (None, RevisionState::Superseded, false),
    ] {
        let (mut view, mut db) = (parse("db x0 | web after=db"), service(&parse("db x3"), "db"));
        db.spec.task.container.env.extend(variable.map(str::to_owned));
        put(&mut view, Revision { state, ..revision(&db, 1, RevisionAction::Create) });

        assert_eq!(find(&view, Kind::DependencyStopped).unwrap().remedy.command.is_some(), has_command);
    }
}

#[test]
fn rollback_names_its_variables_and_is_no_command_if_other_services_have_changed() {
    for (stack_number, risk) in [(1, "the rollback changes AUTH"), (2, "the cause may be in api")] {
        let mut view = parse("node a | web v2 stack=shop | api stack=shop");
        let (mut web, api) = (service(&view, "web"), service(&view, "api"));
        put(&mut view, Revision { stack_number, ..revision(&api, 1, RevisionAction::Create) });
        for number in 1..=2 {
            web.spec.task.container.env = vec![format!("AUTH={number}")];
            web.spec.labels.insert("drover.silence".to_owned(), format!("disk-low/{number}"));
            put(
                &mut view,
                Revision { stack_number: number, ..revision(&web, number, RevisionAction::Update) },
            );
        }
        web.request_check.record(Verdict {
            revision: 2,
            version: SpecVersion(2),
            baseline: SpecVersion(1),
            state: VerdictState::Worse,
            old: RequestCounts { requests: 30, errors: 0 },
            is_failing: true,
            ..Verdict::default()
        });
        web.revisions.active = Some(2);
        put(&mut view, web);

        let remedy = find(&view, Kind::RequestsFailing).unwrap().remedy;

        assert_eq!(remedy.command.is_some(), stack_number == 1);
        assert!(remedy.risk.unwrap().starts_with(risk));
    }
}

#[test]
fn rollback_that_gives_privileges_back_is_no_command() {
    type Edit = fn(&mut model::ContainerSpec);
    let edits: [(Edit, bool); 4] = [
        (|it| it.env.push("MODE=new".into()), true),
        (|it| it.user = "1000".into(), false),
        (|it| it.capability_drop.push("ALL".into()), false),
        (|it| it.read_only = true, false),
    ];
    for (edit, has_command) in edits {
        let mut view = parse("node a | web v3 previous=v1");
        let mut web = service(&view, "web");
        testkit::notation::previous_spec_mut(&mut web);
        edit(&mut web.spec.task.container);
        web.request_check.verdicts.push(Verdict {
            version: web.spec_version,
            baseline: SpecVersion(1),
            state: VerdictState::Worse,
            is_failing: true,
            old: RequestCounts { requests: 100, errors: 0 },
            ..Verdict::default()
        });
        put(&mut view, web);

        assert_eq!(find(&view, Kind::RequestsFailing).unwrap().remedy.command.is_some(), has_command);
    }
}

#[test]
fn paused_update_whose_previous_version_serves_is_one_problem() {
    let mut view = parse("node a | web v2 x2 status=paused : 1→a running v1, 2→a running");
    let mut web = service(&view, "web");
    let (version, state) = (web.spec_version, VerdictState::Worse);
    web.request_check.verdicts.push(Verdict { version, state, is_failing: true, ..Verdict::default() });
    put(&mut view, web);

    assert_eq!(find(&view, Kind::UpdatePaused).unwrap().severity, Severity::Warning);
    assert_eq!(find(&view, Kind::RequestsFailing), None);
}

#[test]
fn rollback_to_a_replaced_secret_is_no_command() {
    let mount = |name: &str| model::SecretMount {
        kind: model::SecretKind::Secret,
        id: model::SecretId::from_bits(testkit::notation::id_bits(name)),
        name: name.to_owned(),
        target: "key".to_owned(),
        uid: 0,
        gid: 0,
        mode: 0o444,
    };
    for (earlier, has_command) in [("key2", true), ("key1", false)] {
        let mut view = parse("node a | web v3 previous=v1");
        let mut web = service(&view, "web");
        web.spec.task.container.secrets.push(mount("key2"));
        testkit::notation::previous_spec_mut(&mut web).task.container.secrets.push(mount(earlier));
        web.request_check.verdicts.push(Verdict {
            version: web.spec_version,
            baseline: SpecVersion(1),
            state: VerdictState::Worse,
            is_failing: true,
            old: RequestCounts { requests: 100, errors: 0 },
            ..Verdict::default()
        });
        put(&mut view, web);

        let remedy = find(&view, Kind::RequestsFailing).unwrap().remedy;

        assert_eq!(remedy.command.is_some(), has_command, "{earlier}");
        assert_eq!(remedy.risk.is_some_and(|it| it.contains("been revoked")), !has_command, "{earlier}");
    }
}

#[test]
fn errors_of_a_replaced_version_outlast_an_update_but_no_rollback() {
    for (status, expected) in [("updating", true), ("rollback_started", false)] {
        let mut view = parse(&format!("node a | web v3 status={status} : 1→a running"));
        let web = service(&view, "web");
        put(&mut view, revision(&web, 1, RevisionAction::Create));
        put(&mut view, revision(&web, 2, RevisionAction::Update));
        put(&mut view, Revision { at: NOW.plus(DAY), ..revision(&web, 3, RevisionAction::Update) });
        let failing = FailingRequests {
            since: problem::milliseconds(NOW) + 5000,
            faults: vec![(RequestFault::ClientError(404), 9)],
            is_outage: true,
            last_versions: [2].into(),
            ..FailingRequests::default()
        };
        let report = NodeReport { requests: [(web.id.to_string(), failing)].into(), ..NodeReport::default() };
        let reports: Reports = view.nodes().map(|it| (it.id, report.clone())).collect();

        let found = find_at(&view, &reports, NOW.plus(DAY), Kind::RequestsFailing);

        assert_eq!(found.is_some(), expected);
    }
}
