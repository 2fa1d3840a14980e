//! `backup resume`

use anyhow::Result;
use client::{Context, Route};

pub(super) async fn run(context: &mut Context) -> Result<()> {
    context
        .engine
        .post_empty(Route::new("/drover/backups/resume"))
        .await
        .map_err(super::explain_missing_route)?;
    Ok(context.console.write_line("Backups and scheduled jobs are resumed.")?)
}
