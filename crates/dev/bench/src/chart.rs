//! The results of `start` as a bar chart in SVG.

use std::fmt::{self, Write};

use crate::scaling::ScalingResult;

const WIDTH: usize = 640;
const LINE_HEIGHT: usize = 26;
const MARGIN: usize = 16;
const BAR_START: f64 = 125.0;
const LONGEST_BAR: f64 = 420.0;

/// The chart has its own background, since the theme of a page may differ from that of the browser.
const STYLE: &str = "text { font-family: sans-serif; font-size: 14px; fill: #1f2328 }
.heading { font-weight: bold } .background { fill: #ffffff } .peer { fill: #848d97 } .drover { fill: #2f81f7 }
@media (prefers-color-scheme: dark) { text { fill: #e6edf3 } .background { fill: #0d1117 } }";

/// A group of bars, on a linear scale from zero.
struct Panel {
    heading: &'static str,
    unit: &'static str,
    decimals: usize,
    value: fn(&ScalingResult) -> f64,
}

const PANELS: [Panel; 3] = [
    Panel { heading: "time until all run", unit: "s", decimals: 2, value: |side| side.up.wall.as_secs_f64() },
    Panel { heading: "CPU time", unit: "s", decimals: 2, value: |side| side.up.cpu.as_secs_f64() },
    Panel {
        heading: "memory without their programs (PSS)",
        unit: "MiB",
        decimals: 0,
        value: |side| side.full.overhead().pss as f64 / f64::from(1 << 20),
    },
];

pub fn draw(replicas: usize, peers: &[ScalingResult], drover: &ScalingResult) -> Result<String, fmt::Error> {
    let sides = [("drover", drover)].into_iter().chain(peers.iter().map(|peer| ("peer", peer)));
    let (mut body, mut y) = (String::new(), 0);
    for Panel { heading, unit, decimals, value } in PANELS {
        y += LINE_HEIGHT;
        writeln!(
            body,
            r#"<text class="heading" x="{MARGIN}" y="{y}">1 to {replicas} replicas: {heading}</text>"#
        )?;
        let largest = sides.clone().map(|(_, side)| value(side)).fold(f64::MIN_POSITIVE, f64::max);
        for (class, side) in sides.clone() {
            y += LINE_HEIGHT;
            let length = value(side) / largest * LONGEST_BAR;
            let (top, end) = (y - 14, BAR_START + length + 8.0);
            writeln!(body, r#"<text x="{MARGIN}" y="{y}">{}</text>"#, side.title)?;
            writeln!(
                body,
                r#"<rect class="{class}" x="{BAR_START}" y="{top}" width="{length:.1}" height="18"/>"#
            )?;
            writeln!(body, r#"<text x="{end:.1}" y="{y}">{:.decimals$} {unit}</text>"#, value(side))?;
        }
        y += MARGIN;
    }
    Ok(format!(
        r#"<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" height="{y}" viewBox="0 0 {WIDTH} {y}" role="img">
<title>Scaling a service from 1 to {replicas} replicas on one node; shorter bars are better</title>
<style>{STYLE}</style>
<rect class="background" width="{WIDTH}" height="{y}" rx="6"/>
{body}</svg>
"#
    ))
}
