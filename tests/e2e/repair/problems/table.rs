//! Tables of failures. Each failure is induced, named by `drover why` and on the start page, and remedied as printed.
//! Then the application has to answer with its data, and no entry point may be more open than before.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::{Duration, Instant};

use serde_json::Value;

use super::failure::Failure;
use crate::support::{BackgroundProcess, Browser, Lab, WAIT_SECONDS_MAX, eventually, format_duration};

pub const MANAGER: &str = "m1";
const POLL_INTERVAL: Duration = Duration::from_millis(400);
/// The kinds that change no exit status.
const ADVICE: [&str; 5] =
    ["risk", "two-managers", "network-defaults-missing", "no-backup", "route-without-backend"];

/// What the interfaces show at one time.
pub struct Shown {
    pub problems: Vec<Value>,
    pub printed: String,
    /// The text of each entry by its id.
    pub page: Value,
}

/// A failure that has been induced.
struct Row<'a> {
    failure: &'a Failure<'a>,
    began: Instant,
    is_named: bool,
    problem: Value,
    /// The state of the current wait.
    outcome: Result<(), String>,
}

/// A manager, and a browser with its start page. When it is dropped, it fails the test with all rows that have failed.
pub struct Table<'a> {
    lab: &'a Lab,
    browser: Browser,
    errors: RefCell<Vec<String>>,
    _ui: BackgroundProcess,
}

impl<'a> Table<'a> {
    pub fn open(lab: &'a Lab) -> Self {
        let (ui, link) = lab.open_ui(&lab.socket(MANAGER));
        let browser = Browser::start();
        browser.open(&link);
        Self { lab, browser, errors: RefCell::default(), _ui: ui }
    }

    /// Runs a part of a row. Records a panic, and returns `false` then.
    pub fn attempt(&self, title: &str, action: impl FnOnce()) -> bool {
        let Err(panic) = catch_unwind(AssertUnwindSafe(action)) else { return true };
        self.fail(title, panic.downcast_ref::<String>().map_or("see the panic above", String::as_str));
        false
    }

    fn fail(&self, title: &str, reason: &str) {
        self.errors.borrow_mut().push(format!("{title}: {reason}"));
    }

    /// Induces failures side by side, applies their remedies in order, and checks the results.
    pub fn check(&self, failures: &[Failure]) {
        let mut exposure = self.exposure();
        let mut rows = self.induce(failures);
        self.wait_until_named(&mut rows);
        if !rows.iter().any(|row| row.problem["Kind"] == "quorum-lost") {
            exposure.extend(self.exposure());
        }
        rows.retain(|row| {
            self.attempt(&row.failure.title, || row.failure.apply_remedy(self.lab, &row.problem))
        });
        self.wait_for_rows(&mut rows, |rows| {
            let problems = problems(self.lab, MANAGER)?;
            for row in rows.iter_mut().filter(|row| row.outcome.is_err()) {
                row.outcome = row.failure.check_result(self.lab, &problems);
            }
            Ok(())
        });
        let repaired = rows.iter().filter(|row| row.failure.command(&row.problem).is_none());
        let intended = Vec::from_iter(repaired.filter_map(|row| row.failure.opened));
        for entry_point in self.exposure().difference(&exposure) {
            if !intended.iter().any(|start| entry_point.starts_with(start)) {
                self.fail("a remedy has opened an entry point", entry_point);
            }
        }
        // A row that has failed may leave its problem open.
        let has_passed = self.errors.borrow().is_empty();
        if has_passed {
            self.attempt("after all remedies", || self.wait_until_empty());
        }
    }

    fn induce<'f>(&self, failures: &'f [Failure<'f>]) -> Vec<Row<'f>> {
        let mut prepared = Vec::from_iter(failures);
        prepared
            .retain(|it| self.attempt(&it.title, || it.preparations.iter().for_each(|step| step(self.lab))));
        let induced = prepared
            .into_iter()
            .filter(|it| self.attempt(&it.title, || it.steps.iter().for_each(|step| step(self.lab))));
        Vec::from_iter(induced.map(|failure| Row {
            failure,
            began: Instant::now(),
            is_named: false,
            problem: Value::Null,
            outcome: Ok(()),
        }))
    }

    fn wait_until_named(&self, rows: &mut [Row]) {
        self.wait_for_rows(rows, |rows| {
            let shown = self.read()?;
            rows.iter_mut().for_each(|row| row.observe(&shown));
            Ok(())
        });
    }

    /// Polls until all rows have a good outcome, and records those that get none.
    fn wait_for_rows(&self, rows: &mut [Row], mut poll: impl FnMut(&mut [Row]) -> Result<(), String>) {
        rows.iter_mut().for_each(|row| row.outcome = Err("the list cannot be read".to_owned()));
        let start = Instant::now();
        while rows.iter().any(|row| row.outcome.is_err()) {
            if start.elapsed().as_secs() > WAIT_SECONDS_MAX {
                println!("{}", self.lab.drover(MANAGER, "why").stdout);
                break;
            }
            std::thread::sleep(POLL_INTERVAL);
            if let Err(reason) = poll(rows) {
                println!("{reason}");
            }
        }
        for row in rows {
            if let Err(reason) = &row.outcome {
                self.fail(&row.failure.title, reason);
            }
        }
    }

    fn wait_until_empty(&self) {
        wait_until_healthy(self.lab, MANAGER);
        eventually("the page lists no problem", || {
            let page = self.page();
            let advice = problems(self.lab, MANAGER)?;
            let is_advice =
                |id: &String| advice.iter().any(|it| it["ID"] == *id && ADVICE.contains(&text(&it["Kind"])));
            if page.as_object().is_some_and(|entries| entries.keys().all(is_advice)) {
                Ok(())
            } else {
                Err(page.to_string())
            }
        });
    }

    /// Returns a line for each entry point of each service.
    fn exposure(&self) -> BTreeSet<String> {
        let script = r#"set -e; names=$(drover service ls --format '{{.Name}}'); for name in $names; do
            drover service exposure --format "$name {{.Address}} {{.Target}} {{.Kind}} {{.Restrictions}}" $name; done"#;
        let (lines, _) =
            eventually("the entry points are listed", || self.lab.sh(MANAGER, script).into_result());
        lines.lines().filter(|line| !line.is_empty()).map(str::to_owned).collect()
    }

    fn read(&self) -> Result<Shown, String> {
        let problems = problems(self.lab, MANAGER)?;
        Ok(Shown { problems, printed: self.lab.drover(MANAGER, "why").stdout, page: self.page() })
    }

    fn page(&self) -> Value {
        let script = "return Object.fromEntries([...document.querySelectorAll('[data-problem]')]
            .map(entry => [entry.dataset.problem, entry.textContent]))";
        self.browser.run(script, &[])
    }
}

impl Drop for Table<'_> {
    fn drop(&mut self) {
        let report = self.errors.take().join("\n\n");
        if std::thread::panicking() {
            println!("{report}");
        } else {
            assert!(report.is_empty(), "rows have failed:\n\n{report}");
        }
    }
}

impl Row<'_> {
    fn observe(&mut self, shown: &Shown) {
        if !self.is_named {
            self.is_named = shown.problems.iter().any(|problem| self.failure.is_named_by(problem));
            if self.is_named {
                println!("{}: named after {}", self.failure.title, format_duration(self.began.elapsed()));
            }
        }
        match self.failure.find(shown) {
            Ok(problem) => (self.problem, self.outcome) = (problem, Ok(())),
            Err(reason) if self.outcome.is_err() => self.outcome = Err(reason),
            // Counts in an entry may change between two reads.
            Err(_) => {}
        }
    }
}

/// Returns the problems that a manager lists.
pub fn problems(lab: &Lab, manager: &str) -> Result<Vec<Value>, String> {
    let output = lab.drover(manager, "why --format json");
    let list: Value = serde_json::from_str(&output.stdout).map_err(|_| format!("{output:?}"))?;
    let problems = list["Problems"].as_array().unwrap().clone();
    assert!(
        problems.iter().all(|problem| ADVICE.contains(&text(&problem["Kind"]))) || output.code == Some(1),
        "{output:?}"
    );
    Ok(problems)
}

pub fn wait_until_healthy(lab: &Lab, manager: &str) {
    eventually("`drover why` finds no problem", || {
        std::thread::sleep(POLL_INTERVAL);
        let output = lab.drover(manager, "why");
        if output.is_success() { Ok(()) } else { Err(output.stdout + &output.stderr) }
    });
}

pub fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}
