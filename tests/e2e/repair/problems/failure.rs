//! A row of a table: how a failure is induced, named and remedied, and what has to work afterwards.

use serde_json::Value;

use super::application::{MARKER, curl, exec};
use super::table::{MANAGER, Shown, text};
use crate::support::{Lab, eventually};

/// The printed commands that only read, or that need systemd or input. The repair stands for them.
const MANUAL_COMMANDS: [&str; 7] = [
    "systemctl start",
    "swarm unlock",
    "system df",
    "network doctor",
    "drover logs",
    "drover info",
    "journalctl",
];

type Step<'a> = Box<dyn Fn(&Lab) + 'a>;
type Request<'a> = Box<dyn Fn(&Lab) -> Result<String, String> + 'a>;

/// A row of a table.
#[derive(Default)]
pub struct Failure<'a> {
    pub title: String,
    kind: String,
    object: String,
    pub preparations: Vec<Step<'a>>,
    /// The failure begins with the end of the last one.
    pub steps: Vec<Step<'a>>,
    texts: Vec<String>,
    /// A part of the remedy's command, or of its text if there is a `repair`.
    remedy: String,
    /// The node that the remedy has to name.
    node: Option<String>,
    repair: Option<Box<dyn Fn() + 'a>>,
    /// Has to return the marker after the remedy.
    request: Option<Request<'a>>,
    /// The start of the line of an entry point that the repair is meant to open.
    pub opened: Option<&'a str>,
}

impl<'a> Failure<'a> {
    /// Creates a row for a kind of problem and the name of its object. An empty name matches any.
    pub fn new(title: &str, kind: &str, object: &str) -> Self {
        let [title, kind, object] = [title, kind, object].map(str::to_owned);
        Self { title, kind, object, ..Self::default() }
    }

    /// Adds a shell command for the manager, which runs before any failure of the table is induced.
    pub fn prepare(mut self, line: &str) -> Self {
        let line = line.to_owned();
        self.preparations.push(Box::new(move |lab| drop(lab.sh(MANAGER, &line).success())));
        self
    }

    /// Waits until a shell command succeeds on the manager.
    pub fn wait_for(self, line: &str) -> Self {
        let line = line.to_owned();
        self.step(move |lab| drop(eventually(&line, || lab.sh(MANAGER, &line).into_result())))
    }

    /// Adds a shell command for the manager.
    pub fn induce(self, line: &str) -> Self {
        self.induce_on(MANAGER, line)
    }

    /// Adds a shell command for a host.
    pub fn induce_on(self, host: &str, line: &str) -> Self {
        let (host, line) = (host.to_owned(), line.to_owned());
        self.step(move |lab| drop(lab.sh(&host, &line).success()))
    }

    pub fn induce_with(self, action: impl Fn() + 'a) -> Self {
        self.step(move |_| action())
    }

    /// Expects texts in the entry.
    pub fn says(mut self, texts: &[&str]) -> Self {
        self.texts.extend(texts.iter().map(|text| (*text).to_owned()));
        self
    }

    /// Expects a command that contains a text, and runs it where the entry says.
    pub fn remedy(self, part: &str) -> Self {
        Self { remedy: part.to_owned(), ..self }
    }

    /// Also expects the node on which the command has to run.
    pub fn remedy_on(self, node: &str, part: &str) -> Self {
        Self { node: Some(node.to_owned()), ..self.remedy(part) }
    }

    /// Expects an instruction that contains a text, and follows it with a function, unless a command is printed.
    pub fn repair(self, part: &str, action: impl Fn() + 'a) -> Self {
        Self { repair: Some(Box::new(action)), ..self.remedy(part) }
    }

    /// Allows the repair, but no printed command, to open an entry point: `SERVICE ADDRESS TARGET`.
    pub fn opens(self, entry_point: &'a str) -> Self {
        Self { opened: Some(entry_point), ..self }
    }

    /// Expects the marker at a URL on each host after the remedy.
    pub fn answers_at(self, url: &str) -> Self {
        let url = url.to_owned();
        self.request(move |lab| {
            let ask =
                |host: &str| lab.sh(MANAGER, &curl(lab, host, &url)).into_result().and_then(require_marker);
            lab.hosts().into_iter().map(ask).collect()
        })
    }

    /// Expects the marker from the server of a service that has no entry point.
    pub fn answers(self) -> Self {
        let line = exec(&self.object, "wget -qO- http://127.0.0.1/");
        self.request(move |lab| {
            let responses = lab.hosts().into_iter().map(|host| lab.sh(host, &line));
            Ok(responses.map(|it| it.stdout + &it.stderr).collect())
        })
    }

    /// Expects the marker in the log of a service that is no server.
    pub fn logs_marker(self) -> Self {
        let line = format!("drover service logs {}", self.object);
        self.prints_marker(&line)
    }

    /// Expects the marker from a shell command for the manager.
    pub fn prints_marker(self, line: &str) -> Self {
        let line = line.to_owned();
        self.request(move |lab| lab.sh(MANAGER, &line).into_result())
    }

    fn request(self, request: impl Fn(&Lab) -> Result<String, String> + 'a) -> Self {
        Self { request: Some(Box::new(request)), ..self }
    }

    fn step(mut self, step: impl Fn(&Lab) + 'a) -> Self {
        self.steps.push(Box::new(step));
        self
    }

    pub fn matches(&self, problem: &Value) -> bool {
        problem["Kind"] == self.kind && (self.object.is_empty() || problem["Object"]["Name"] == self.object)
    }

    /// Returns `true` if this is the problem, with its cause.
    pub fn is_named_by(&self, problem: &Value) -> bool {
        self.matches(problem)
            && self.texts.iter().all(|part| normalize(&problem.to_string()).contains(&normalize(part)))
    }

    /// Returns the problem once all interfaces show it.
    pub fn find(&self, shown: &Shown) -> Result<Value, String> {
        let checked = shown
            .problems
            .iter()
            .filter(|problem| self.matches(problem))
            .map(|problem| self.check(problem, shown).map(|()| problem.clone()));
        checked.reduce(Result::or).unwrap_or_else(|| Err(format!("no {} of {:?}", self.kind, self.object)))
    }

    /// Returns the printed command, unless the repair stands for it.
    pub fn command<'p>(&self, problem: &'p Value) -> Option<&'p str> {
        let command = text(&problem["Remedy"]["Command"]);
        let is_manual = self.repair.is_some() && MANUAL_COMMANDS.iter().any(|part| command.contains(part));
        (!command.is_empty() && !is_manual).then_some(command)
    }

    /// Runs the printed command and nothing else. Without one, follows the instruction.
    pub fn apply_remedy(&self, lab: &Lab, problem: &Value) {
        if let Some(command) = self.command(problem) {
            let node = text(&problem["Remedy"]["Node"]);
            lab.sh(if node.is_empty() { MANAGER } else { node }, command).success();
        } else if let Some(repair) = &self.repair {
            repair();
        }
    }

    /// Checks that the problem is closed, and that the application answers with its data.
    pub fn check_result(&self, lab: &Lab, problems: &[Value]) -> Result<(), String> {
        if let Some(problem) = problems.iter().find(|problem| self.matches(problem)) {
            return Err(format!("the problem stays open: {problem}"));
        }
        let request = self.request.as_ref().expect("each row has a result");
        request(lab).and_then(require_marker).map(drop)
    }

    fn check(&self, problem: &Value, shown: &Shown) -> Result<(), String> {
        let remedy = &problem["Remedy"];
        let [cause, advice, risk, command] =
            [&problem["Cause"], &remedy["Text"], &remedy["Risk"], &remedy["Command"]].map(text);
        if [cause, advice, risk].contains(&"") || problem["Since"].as_i64() <= Some(0) {
            return Err(format!("the entry is incomplete: {problem}"));
        }
        let risk = if risk == "none" { "" } else { risk };
        let is_expected =
            command.contains(&self.remedy) || self.repair.is_some() && advice.contains(&self.remedy);
        if !is_expected || self.node.as_ref().is_some_and(|node| remedy["Node"] != *node) {
            return Err(format!("the remedy is not {:?}: {remedy}", self.remedy));
        }
        for (place, entry) in
            [("`drover why`", shown.printed.as_str()), ("the page", text(&shown.page[text(&problem["ID"])]))]
        {
            let mut expected = self.texts.iter().map(String::as_str).chain([cause, advice, risk, command]);
            if let Some(missing) = expected.find(|part| !normalize(entry).contains(&normalize(part))) {
                return Err(format!("{place} lacks {missing:?}: {problem}"));
            }
        }
        Ok(())
    }
}

fn require_marker(response: String) -> Result<String, String> {
    if response.contains(MARKER) {
        Ok(response)
    } else {
        Err(format!("the response lacks the data: {response:?}"))
    }
}

/// Removes what interfaces may present differently: capitals, line breaks and the marks of code.
fn normalize(text: &str) -> String {
    text.to_lowercase().replace('`', "").split_whitespace().collect::<Vec<_>>().join(" ")
}
