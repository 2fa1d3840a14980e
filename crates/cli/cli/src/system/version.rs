//! `version`

use anyhow::Result;
use clap::Args;
use client::{Context, Route};
use engine_json::{ApiVersion, Version};
use serde_json::{Value, json};

/// Arguments of `version`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// Format the output with a Go template, or `json`
    #[arg(short, long, value_name = "TEMPLATE")]
    format: Option<String>,
}

pub(crate) async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    let server = context.engine.get::<Value>(Route::new("/version")).await;
    let client = json!({
        "Version": env!("CARGO_PKG_VERSION"),
        "ApiVersion": ApiVersion::DEFAULT.to_string(),
        "Os": std::env::consts::OS,
        "Arch": architecture(),
    });
    if let Some(format) = arguments.format {
        let server_version = server.as_ref().ok().cloned().unwrap_or(Value::Null);
        let versions = json!({"Client": client, "Server": server_version});
        // The docker CLI applies templates to its Go types, in which `ApiVersion` is called `APIVersion`.
        let output = format::object(&versions, &format.replace(".APIVersion", ".ApiVersion"))?;
        context.console.write_line(&output)?;
        return Ok(server.map(|_| ())?);
    }
    context.console.write(&format!(
        "Client:\n Version:           {}\n API version:       {}\n OS/Arch:           {}/{}\n",
        env!("CARGO_PKG_VERSION"),
        ApiVersion::DEFAULT,
        std::env::consts::OS,
        architecture()
    ))?;
    let version: Version = serde_json::from_value(server?)?;
    Ok(context.console.write(&format_version(&version))?)
}

fn format_version(version: &Version) -> String {
    let mut out = format!(
        "\nServer: {}\n Engine:\n  Version:          {}\n  API version:      {} (minimum version {})\n",
        version.platform.name, version.version, version.api_version, version.min_api_version
    );
    for (name, value) in [
        ("Git commit:", &version.git_commit),
        ("Built:", &version.build_time),
        ("Kernel:", &version.kernel_version),
    ] {
        if !value.is_empty() {
            out.push_str(&format!("  {name:<17} {value}\n"));
        }
    }
    out.push_str(&format!("  OS/Arch:          {}/{}\n", version.os, version.arch));
    out
}

fn architecture() -> &'static str {
    match std::env::consts::ARCH {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        other => other,
    }
}
