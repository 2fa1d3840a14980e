//! Tables of failures. Each failure is induced, named by `drover why` and on the start page, and remedied as printed.

use std::time::{Duration, Instant};

use serde_json::{Value, json};

use crate::support::{BackgroundProcess, Browser, Lab, eventually, format_duration};

/// The time limit on a busy machine. The time that each failure took is printed.
const SECONDS_MAX: u64 = 90;
const POLL_INTERVAL: Duration = Duration::from_millis(400);

type Step<'a> = Box<dyn Fn(&Table) + 'a>;

/// A row of a table.
pub struct Failure<'a> {
    title: String,
    kind: String,
    object: String,
    steps: Vec<Step<'a>>,
    texts: Vec<String>,
    /// A part of the remedy's command, or of its text if there is a `repair`.
    remedy: String,
    /// The node that the remedy has to name.
    node: Option<String>,
    repair: Option<Box<dyn Fn() + 'a>>,
}

impl<'a> Failure<'a> {
    /// Creates a row for a kind of problem and the name of its object. An empty name matches any.
    pub fn new(title: &str, kind: &str, object: &str) -> Self {
        let [title, kind, object] = [title, kind, object].map(str::to_owned);
        Self {
            title,
            kind,
            object,
            steps: Vec::new(),
            texts: Vec::new(),
            remedy: String::new(),
            node: None,
            repair: None,
        }
    }

    /// Adds a shell command for the manager.
    pub fn induce(self, line: &str) -> Self {
        let line = line.to_owned();
        self.step(move |table| drop(table.lab.sh(table.manager, &line).success()))
    }

    /// Adds a shell command for a host.
    pub fn induce_on(self, host: &str, line: &str) -> Self {
        let (host, line) = (host.to_owned(), line.to_owned());
        self.step(move |table| drop(table.lab.sh(&host, &line).success()))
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

    /// Expects an instruction that contains a text, and follows it with a function.
    pub fn repair(self, part: &str, action: impl Fn() + 'a) -> Self {
        Self { repair: Some(Box::new(action)), ..self.remedy(part) }
    }

    fn step(mut self, step: impl Fn(&Table) + 'a) -> Self {
        self.steps.push(Box::new(step));
        self
    }

    /// Returns the problem once all interfaces show it.
    fn find(&self, shown: &Shown) -> Result<Value, String> {
        let is_match = |problem: &&Value| {
            problem["Kind"] == self.kind
                && (self.object.is_empty() || problem["Object"]["Name"] == self.object)
        };
        let checked = shown
            .problems
            .iter()
            .filter(is_match)
            .map(|problem| self.check(problem, shown).map(|()| problem.clone()));
        checked.reduce(Result::or).unwrap_or_else(|| Err(format!("no {} of {:?}", self.kind, self.object)))
    }

    fn check(&self, problem: &Value, shown: &Shown) -> Result<(), String> {
        let remedy = &problem["Remedy"];
        let [cause, advice, risk, command] =
            [&problem["Cause"], &remedy["Text"], &remedy["Risk"], &remedy["Command"]].map(text);
        assert!(![cause, advice, risk].contains(&"") && problem["Since"].as_i64() > Some(0), "{problem}");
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
                return Err(format!("{place} lacks {missing:?}"));
            }
        }
        Ok(())
    }
}

/// What the interfaces show at one time.
struct Shown {
    problems: Vec<Value>,
    printed: String,
    /// The text of each entry by its id.
    page: Value,
}

/// A manager, and a browser with its start page.
pub struct Table<'a> {
    lab: &'a Lab,
    manager: &'a str,
    browser: Browser,
    _ui: BackgroundProcess,
}

impl<'a> Table<'a> {
    pub fn open(lab: &'a Lab, manager: &'a str) -> Self {
        let (ui, link) = lab.open_ui(&lab.socket(manager));
        let browser = Browser::start();
        browser.open(&link);
        Self { lab, manager, browser, _ui: ui }
    }

    /// Induces failures side by side, applies their remedies in order, and waits until the cluster has no problem.
    pub fn check(&self, failures: &[Failure]) {
        let induce = |failure: &Failure| {
            failure.steps.iter().for_each(|step| step(self));
            Instant::now()
        };
        let induced_at: Vec<Instant> = failures.iter().map(induce).collect();
        for (failure, problem) in failures.iter().zip(self.wait_until_named(failures, &induced_at)) {
            match &failure.repair {
                Some(repair) => repair(),
                None => self.run(&problem["Remedy"]),
            }
        }
        wait_until_healthy(self.lab, self.manager);
        eventually(SECONDS_MAX, "the page lists no problem", || {
            let page = self.page();
            if page == json!({}) { Ok(()) } else { Err(page.to_string()) }
        });
    }

    fn wait_until_named(&self, failures: &[Failure], induced_at: &[Instant]) -> Vec<Value> {
        let mut found = vec![Value::Null; failures.len()];
        eventually(SECONDS_MAX, "each failure is named", || {
            std::thread::sleep(POLL_INTERVAL);
            let (shown, mut missing) = (self.read()?, String::new());
            for ((failure, induced_at), found) in failures.iter().zip(induced_at).zip(&mut found) {
                match failure.find(&shown) {
                    Ok(problem) if found.is_null() => {
                        println!("{}: named after {}", failure.title, format_duration(induced_at.elapsed()));
                        *found = problem;
                    }
                    Ok(problem) => *found = problem,
                    Err(reason) if found.is_null() => missing += &format!("\n{}: {reason}", failure.title),
                    // Counts in an entry may change between two reads.
                    Err(_) => {}
                }
            }
            if missing.is_empty() { Ok(()) } else { Err(format!("{missing}\n{}", shown.printed)) }
        });
        found
    }

    fn run(&self, remedy: &Value) {
        let (node, command) = (text(&remedy["Node"]), text(&remedy["Command"]));
        assert!(!command.is_empty(), "{remedy}");
        self.lab.sh(if node.is_empty() { self.manager } else { node }, command).success();
    }

    fn read(&self) -> Result<Shown, String> {
        let problems = problems(self.lab, self.manager)?;
        Ok(Shown { problems, printed: self.lab.drover(self.manager, "why").stdout, page: self.page() })
    }

    fn page(&self) -> Value {
        let script = "return Object.fromEntries([...document.querySelectorAll('[data-problem]')]
            .map(entry => [entry.dataset.problem, entry.textContent]))";
        self.browser.run(script, &[])
    }
}

/// Returns the problems that a manager lists.
pub fn problems(lab: &Lab, manager: &str) -> Result<Vec<Value>, String> {
    let output = lab.drover(manager, "why --format json");
    let list: Value = serde_json::from_str(&output.stdout).map_err(|_| format!("{output:?}"))?;
    let problems = list["Problems"].as_array().unwrap().clone();
    assert!(problems.iter().all(|problem| problem["Kind"] == "risk") || output.code == Some(1), "{output:?}");
    Ok(problems)
}

pub fn wait_until_healthy(lab: &Lab, manager: &str) {
    eventually(SECONDS_MAX, "`drover why` finds no problem", || {
        std::thread::sleep(POLL_INTERVAL);
        let output = lab.drover(manager, "why");
        if output.is_success() { Ok(()) } else { Err(output.stdout + &output.stderr) }
    });
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// Removes what interfaces may present differently: capitals, line breaks and the marks of code.
fn normalize(text: &str) -> String {
    text.to_lowercase().replace('`', "").split_whitespace().collect::<Vec<_>>().join(" ")
}
