//! `image history` and `history`

use anyhow::Result;
use clap::Args;
use client::{Context, Route, percent_encode_path};
use engine_json::{ImageHistory, Time};
use format::{Listing, duration, ellipsize, short_id, size};
use serde_json::{Value, json};

/// The maximum number of characters shown of a step.
const STEP_CHARACTERS: usize = 45;

/// Arguments of `image history` and `history`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// The image
    image: String,
    /// Format each step with a Go template, `table TEMPLATE` or `json`
    #[arg(long, value_name = "TEMPLATE")]
    format: Option<String>,
    /// Print sizes and dates in a human-readable format
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true", value_parser = format::boolean::parse)]
    human: Option<bool>,
    /// Do not truncate output
    #[arg(long)]
    no_trunc: bool,
    /// Fail unless the image is for this platform, such as `linux/arm64`
    #[arg(long, value_name = "PLATFORM")]
    platform: Option<String>,
    /// Only display ids
    #[arg(short, long)]
    quiet: bool,
}

pub async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    let route = Route::new(format!("/images/{}/history", percent_encode_path(&arguments.image)));
    let route = arguments.platform.iter().fold(route, |route, platform| route.with("platform", platform));
    let steps: Vec<ImageHistory> = context.engine.get(route).await?;
    let now = context.console.now();
    let rows: Vec<Value> = steps.iter().map(|step| row(step, &arguments, now)).collect();
    if arguments.quiet {
        let ids: String =
            rows.iter().map(|row| format!("{}\n", row["ID"].as_str().unwrap_or_default())).collect();
        return Ok(context.console.write(&ids)?);
    }
    let is_human = arguments.human.unwrap_or(true);
    let listing = Listing {
        columns: if is_human {
            &[
                ("ID", "IMAGE"),
                ("CreatedSince", "CREATED"),
                ("CreatedBy", "CREATED BY"),
                ("Size", "SIZE"),
                ("Comment", "COMMENT"),
            ]
        } else {
            &[
                ("ID", "IMAGE"),
                ("CreatedAt", "CREATED AT"),
                ("CreatedBy", "CREATED BY"),
                ("Size", "SIZE"),
                ("Comment", "COMMENT"),
            ]
        },
        extra: &[("CreatedAt", "CREATED AT"), ("CreatedSince", "CREATED")],
        rows,
    };
    let output = listing.render(arguments.format.as_deref())?;
    Ok(context.console.write(&output)?)
}

fn row(step: &ImageHistory, arguments: &Arguments, now: Time) -> Value {
    let created = Time::from_nanoseconds(step.created.saturating_mul(1_000_000_000));
    let command = step.created_by.replace('\t', " ");
    json!({
        "ID": if arguments.no_trunc { &step.id } else { short_id(&step.id) },
        "CreatedSince": format!("{} ago", duration::human(now.since(created))),
        "CreatedAt": duration::go_time(&created.to_string()),
        "CreatedBy": if arguments.no_trunc { command } else { ellipsize(&command, STEP_CHARACTERS) },
        "Size": if arguments.human.unwrap_or(true) { size::decimal(step.size) } else { step.size.to_string() },
        "Comment": step.comment,
    })
}
