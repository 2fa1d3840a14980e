//! `backup target`

use anyhow::{Context as _, Result, ensure};
use clap::{Args, Subcommand};
use client::{Context, Route, operation};
use engine_json::{BackupTargetSummary, BackupTargetUpdate, PassphraseChange};

use super::overview;
use super::target_flags::TargetOptions;
use crate::swarm::passphrase::PassphraseOptions;

const ROUTE: &str = "/drover/backups/target";
const NO_TARGET: &str =
    "the cluster has no backup target, so no volume is saved: run `drover backup target set`";

/// Commands on the target.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Change the passphrase of all backups in the target
    Passphrase(PassphraseOptions),
    /// Stop making backups. Those in the target stay
    #[command(visible_alias = "remove")]
    Rm,
    /// Try a target, and save all volumes, images and the cluster state there from now on
    Set(Box<SetArguments>),
    /// Show the target and its default policy; exit with 1 if there is none
    Show {
        /// Format the target with a Go template or `json`
        #[arg(long, value_name = "TEMPLATE")]
        format: Option<String>,
    },
}

/// Arguments of `backup target set`.
#[derive(Debug, Args)]
pub struct SetArguments {
    /// `s3://BUCKET/PREFIX`, or a directory that the managers and all nodes with volumes share. Omit it to change only --schedule or --keep
    #[arg(required_unless_present_any = ["schedule", "keep"])]
    location: Option<String>,
    #[command(flatten)]
    options: TargetOptions,
    #[command(flatten)]
    passphrase: PassphraseOptions,
    /// When to make backups, as a cron expression in UTC [default: unchanged, at first @daily]
    #[arg(long, value_name = "CRON")]
    schedule: Option<String>,
    /// Keep the last N backups, and one for each of N hours (h), days (d), weeks (w), months (m) and years (y) [default: unchanged, at first "3 24h 14d 8w"]
    #[arg(long, value_name = "COUNTS")]
    keep: Option<String>,
}

impl Command {
    pub(super) async fn run(self, context: &mut Context) -> Result<()> {
        match self {
            Self::Passphrase(options) => change_passphrase(context, &options).await,
            Self::Rm => remove(context).await,
            Self::Set(arguments) => set(context, *arguments).await,
            Self::Show { format } => {
                let target = overview(context).await?.target.context(NO_TARGET)?;
                show(context, &target, format.as_deref())
            }
        }
    }
}

async fn set(context: &mut Context, arguments: SetArguments) -> Result<()> {
    let SetArguments { location, options, passphrase, schedule, keep } = arguments;
    let mut target = location.as_deref().map(|it| options.read(it)).transpose()?.unwrap_or_default();
    // Fails on a host that is not a manager, before the user types anything.
    let current = overview(context).await?.target;
    if location.is_some() {
        target.passphrase = passphrase.read_new(&mut context.console).await?.as_str().into();
    } else {
        ensure!(current.is_some() && !options.is_given(), "name the location of the target");
    }
    let update =
        BackupTargetUpdate { target, schedule: schedule.unwrap_or_default(), keep: keep.unwrap_or_default() };
    context.console.write_error_line("Trying the target");
    let stored: BackupTargetSummary = context.engine.post(Route::new(ROUTE), &update).await?;
    show(context, &stored, None)?;
    Ok(context.console.write_line(
        "\nKeep the passphrase and any credentials outside of the cluster: a restore needs them.\n\
         `drover backup ls` shows what is covered.",
    )?)
}

async fn change_passphrase(context: &mut Context, options: &PassphraseOptions) -> Result<()> {
    let target = overview(context).await?.target.context(NO_TARGET)?;
    let change =
        PassphraseChange { passphrase: options.read_new(&mut context.console).await?.as_str().into() };
    operation::run::<()>(context, Route::new("/drover/backups/passphrase"), &change).await?;
    let text = format!("Only the new passphrase opens {}. Keep it outside of the cluster.", target.location);
    Ok(context.console.write_line(&text)?)
}

async fn remove(context: &mut Context) -> Result<()> {
    let target = overview(context).await?.target.context("the cluster has no backup target")?;
    context.engine.delete(Route::new(ROUTE)).await?;
    Ok(context.console.write_line(&format!("Backups have stopped. Those in {} stay.", target.location))?)
}

fn show(context: &mut Context, target: &BackupTargetSummary, template: Option<&str>) -> Result<()> {
    if let Some(template) = template {
        let text = format::object(&serde_json::to_value(target)?, template)?;
        context.console.write_line(text.trim_end_matches('\n'))?;
    } else {
        let BackupTargetSummary { location, endpoint, region, schedule, keep, read_only: _, restored: _ } =
            target;
        let fields = [
            ("Target:", location),
            ("Endpoint:", endpoint),
            ("Region:", region),
            ("Schedule:", schedule),
            ("Keep:", keep),
        ];
        for (name, value) in fields.into_iter().filter(|(_, value)| !value.is_empty()) {
            context.console.write_line(&format!("{name:10}{value}"))?;
        }
    }
    warn_if_inactive(context, Some(target));
    Ok(())
}

/// Prints why the cluster makes no backups, if that is so.
pub(super) fn warn_if_inactive(context: &mut Context, target: Option<&BackupTargetSummary>) {
    let warning = match target {
        None => NO_TARGET,
        Some(target) if target.restored => {
            "this cluster was restored, so it makes no backups and starts no scheduled job: if it replaces the original, run `drover backup resume`"
        }
        Some(target) if target.read_only => {
            "the target belongs to another cluster, so this one makes no backups: if it replaces that cluster, run `drover backup resume`"
        }
        Some(_) => return,
    };
    context.console.write_error_line(&format!("warning: {warning}"));
}
