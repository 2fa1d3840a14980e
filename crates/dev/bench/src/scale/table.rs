//! The results, and their comparison with the targets.

use std::fmt;

/// The results of one cluster. All columns have the same rows, but the last may end early.
pub struct Column {
    pub nodes: usize,
    pub figures: Vec<Figure>,
}

pub struct Figure {
    label: String,
    value: f64,
    unit: &'static str,
    target: Option<Target>,
}

#[derive(Clone, Copy)]
pub enum Target {
    AtMost(f64),
    AtLeast(f64),
    /// The highest ratio of the last column to the first.
    Growth(f64),
}

impl Figure {
    pub fn new(label: impl Into<String>, value: f64, unit: &'static str) -> Self {
        Self { label: label.into(), value, unit, target: None }
    }

    pub fn with(self, target: Target) -> Self {
        Self { target: Some(target), ..self }
    }

    fn quantity(&self) -> String {
        let decimals = if self.value >= 100.0 || self.unit.is_empty() { 0 } else { 2 };
        format!("{:.decimals$} {}", self.value, self.unit).trim_end().to_owned()
    }

    fn verdict(&self, first: Option<&Self>) -> Option<String> {
        let (target, is_met) = match self.target? {
            Target::AtMost(limit) => (format!("≤ {limit} {}", self.unit), self.value <= limit),
            Target::AtLeast(limit) => (format!("≥ {limit} {}", self.unit), self.value >= limit),
            Target::Growth(limit) => {
                let ratio = self.value / first?.value;
                (format!("≤ {limit}×, is {ratio:.2}×"), ratio <= limit)
            }
        };
        Some(format!("{target:<18} {}", if is_met { "met" } else { "missed" }))
    }
}

impl fmt::Display for Figure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.label.trim_start(), self.quantity())
    }
}

pub fn print(columns: &[Column]) {
    let (Some(first), Some(last)) = (columns.first(), columns.last()) else { return };
    let print_row = |label: &str, cell: &dyn Fn(&Column) -> String, verdict: &str| {
        let cells: Vec<String> = columns.iter().map(|column| format!("{:>13}", cell(column))).collect();
        println!("{}", format!("{label:<44}{}   {verdict}", cells.concat()).trim_end());
    };
    print_row("", &|column| format!("{} nodes", column.nodes), "target");
    for (row, figure) in first.figures.iter().enumerate() {
        let verdict = match last.figures.get(row) {
            Some(last) => last.verdict((columns.len() > 1).then_some(figure)).unwrap_or_default(),
            None => "not reached".to_owned(),
        };
        print_row(
            &figure.label,
            &|column| column.figures.get(row).map(Figure::quantity).unwrap_or_default(),
            &verdict,
        );
    }
}

/// Prints the results of two binaries, with the ratio of the first to the second.
pub fn print_comparison(measured: &Column, baseline: &Column) {
    println!(
        "\n{:<44}{:>13}{:>13}{:>8}",
        format!("{} nodes", measured.nodes),
        "measured",
        "baseline",
        "ratio"
    );
    for (new, old) in measured.figures.iter().zip(&baseline.figures) {
        let ratio = if old.value > 0.0 { format!("{:>8.2}", new.value / old.value) } else { String::new() };
        println!("{:<44}{:>13}{:>13}{ratio}", new.label, new.quantity(), old.quantity());
    }
}
