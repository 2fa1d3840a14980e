//! `route`

use anyhow::Result;
use clap::Subcommand;
use client::{Context, Route};
use engine_json::{ClusterLabels, RouteSummary, Swarm};
use format::align_columns;

const COLUMN_WIDTH_MIN: usize = 10;
const LENIENT_WARNING: &str = "WARNING: this cluster serves the labels of Traefik without traefik.enable, without Traefik's \
    order, and without HTTPS for routers that have no entry points. To change that, run: drover swarm update --traefik-strict";

/// Commands on the routes of services.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// List routes, with their certificates and problems
    #[command(visible_alias = "list")]
    Ls,
}

impl Command {
    /// Runs the command.
    pub async fn run(self, context: &mut Context) -> Result<()> {
        let Self::Ls = self;
        let routes: Vec<RouteSummary> = context.engine.get(Route::new("/drover/routes")).await?;
        let swarm: Swarm = context.engine.get(Route::new("/swarm")).await?;
        let labels = ClusterLabels::from(swarm.spec.labels);
        if labels.extensions().accepts_traefik_labels && !labels.extensions().is_traefik_strict() {
            context.console.write_error_line(LENIENT_WARNING);
        }
        let header = "URL\tSERVICE\tPORT\tWEIGHT\tEXPIRES\tSTATUS".to_owned();
        let rows: Vec<String> = std::iter::once(header).chain(routes.iter().map(row)).collect();
        Ok(context.console.write(&align_columns(&rows, COLUMN_WIDTH_MIN))?)
    }
}

fn row(route: &RouteSummary) -> String {
    let RouteSummary {
        url,
        service_id: _,
        service_name,
        target_port,
        weight,
        certificate_expires_at,
        problems,
    } = route;
    let weight = weight.map(|weight| weight.to_string()).unwrap_or_default();
    let expires = certificate_expires_at.map(|time| time.to_string()).unwrap_or_default();
    let date = expires.split('T').next().unwrap_or_default();
    let status = if problems.is_empty() { "ready".to_owned() } else { problems.join("; ") };
    format!("{url}\t{service_name}\t{target_port}\t{weight}\t{date}\t{status}")
}
