//! `build`

use std::path::PathBuf;

use anyhow::{Context as _, Result, bail};
use clap::Args;
use client::{Context, Route, credentials, percent_encode_path};
use engine_json::Ulimit;
use image_reference::Reference;
use serde_json::json;

use crate::context::BuildContext;
use crate::display::{self, Style};
use crate::output::{Destination, Outputs};
use crate::placement::{Placement, are_stack_images};
use crate::request::Request;
use crate::{build, values};

/// Arguments of `build`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// The directory or Git repository with the files to build from. A Dockerfile or a tar archive is read from a URL,
    /// or for `-` from standard input
    #[arg(value_name = "PATH | URL | -", allow_hyphen_values = true)]
    path: String,
    /// The name of the image
    #[arg(short, long, value_name = "NAME[:TAG]")]
    tag: Vec<String>,
    /// The Dockerfile (default: PATH/Dockerfile), or `-` for standard input
    #[arg(short, long, value_name = "FILE")]
    file: Option<String>,
    /// Set a variable for `ARG`, from the environment if it has no value
    #[arg(long, value_name = "NAME[=VALUE]")]
    build_arg: Vec<String>,
    /// Add a label to the image
    #[arg(long, value_name = "KEY=VALUE")]
    label: Vec<String>,
    /// Build this stage instead of the last one
    #[arg(long, value_name = "STAGE")]
    target: Option<String>,
    /// Execute all steps, without the cache
    #[arg(long)]
    no_cache: bool,
    /// Use the steps of this image as a cache
    #[arg(long, value_name = "IMAGE")]
    cache_from: Vec<String>,
    /// Look for newer versions of the base images
    #[arg(long)]
    pull: bool,
    /// Print only the ID of the image
    #[arg(short, long)]
    quiet: bool,
    /// Write the ID of the image to a file
    #[arg(long, value_name = "FILE")]
    iidfile: Option<PathBuf>,
    /// The platform of the image, such as `linux/arm64`
    #[arg(long, value_name = "PLATFORM")]
    platform: Option<String>,
    /// The network for `RUN`: `default`, `none`, `host` or a name
    #[arg(long, value_name = "NETWORK")]
    network: Option<String>,
    /// Add a line to `/etc/hosts` for `RUN`
    #[arg(long, value_name = "HOST:ADDRESS")]
    add_host: Vec<String>,
    /// The size of `/dev/shm` for `RUN`
    #[arg(long, value_name = "BYTES", value_parser = format::size::parse)]
    shm_size: Option<i64>,
    /// The memory limit for `RUN`
    #[arg(short, long, value_name = "BYTES", value_parser = format::size::parse)]
    memory: Option<i64>,
    /// Accepted for compatibility: containers of steps are always removed
    #[arg(long, hide = true, num_args = 0..=1, require_equals = true, value_parser = format::boolean::parse)]
    rm: Option<Option<bool>>,
    #[arg(long, hide = true)]
    force_rm: bool,
    /// A resource limit for `RUN`
    #[arg(long, value_name = "NAME=SOFT[:HARD]", value_parser = flags::ulimit)]
    ulimit: Vec<Ulimit>,
    /// The parent cgroup for `RUN`
    #[arg(long, value_name = "CGROUP")]
    cgroup_parent: Option<String>,
    /// Execute the steps of these stages without the cache
    #[arg(long, value_name = "STAGE", value_delimiter = ',', conflicts_with = "no_cache")]
    no_cache_filter: Vec<String>,
    /// Offer a file or a variable to `RUN --mount=type=secret`
    #[arg(long, value_name = "id=ID[,src=FILE|,env=NAME]")]
    secret: Vec<String>,
    /// Offer an SSH agent or keys to `RUN --mount=type=ssh`; `default` is the agent of SSH_AUTH_SOCK
    #[arg(long, value_name = "ID[=SOCKET|KEY,...]")]
    ssh: Vec<String>,
    /// Replace a stage or an image with a directory, a URL or `docker-image://IMAGE`
    #[arg(long, value_name = "NAME=SOURCE")]
    build_context: Vec<String>,
    /// Allow `RUN --network=host`
    #[arg(long, value_name = "ENTITLEMENT", value_delimiter = ',', value_parser = ["network.host"])]
    allow: Vec<String>,
    /// Export the result: a directory, `-` for an archive on standard output, or `type=local|tar,dest=PATH`
    #[arg(short, long, value_name = "OUTPUT")]
    output: Vec<String>,
    /// Push the image under all its names
    #[arg(long)]
    push: bool,
    /// Store the image, which is the default without --output
    #[arg(long)]
    load: bool,
    /// Write the digests and names of the image to a file, as JSON
    #[arg(long, value_name = "FILE")]
    metadata_file: Option<PathBuf>,
    /// The output: `plain` (also `auto` and `tty`), `quiet`, `none` or `rawjson`
    #[arg(long, value_name = "TYPE")]
    progress: Option<String>,
    /// Build for this stack, as the role deploy has to (default: the user's only stack)
    #[arg(long, value_name = "STACK")]
    stack: Option<String>,
    /// Build on this node, and copy the image from there
    #[arg(long, value_name = "NODE")]
    node: Option<String>,
    /// Accepted for compatibility: images have no attestations
    #[arg(long, hide = true, value_parser = ["false"])]
    provenance: Option<String>,
    #[arg(long, hide = true, value_parser = ["false"])]
    sbom: Option<String>,
}

/// Builds an image.
pub async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    let mut request = arguments.request()?;
    request.placement =
        Placement::resolve(context, arguments.stack.as_deref(), arguments.node.as_deref()).await?;
    let has_archive_on_stdout = request.outputs.has(&Destination::Stdout);
    if has_archive_on_stdout && context.console.is_terminal() {
        bail!(
            "refusing to write an archive to a terminal: redirect the output, or use -o type=tar,dest=FILE"
        );
    }
    let is_quiet = arguments.quiet || arguments.progress.as_deref() == Some("quiet");
    let style = match arguments.progress.as_deref() {
        progress if (is_quiet && has_archive_on_stdout) || progress == Some("none") => Style::QuietStderr,
        _ if is_quiet => Style::QuietStdout,
        Some("rawjson") => Style::Json,
        _ if has_archive_on_stdout => Style::Stderr,
        _ => Style::Stdout,
    };
    if let (Some(node), Style::Stdout | Style::Stderr) = (request.placement.node_name(), style) {
        context.console.write_error_line(&format!("Building on {node}"));
    }
    let files =
        BuildContext::from_arguments(&mut context.console, &arguments.path, arguments.file.clone()).await?;
    let id = build::run(context, &request, files, style).await?;
    // Otherwise the previous image of the tag would be pushed.
    if id.is_none() && (request.outputs.exporters.is_empty() || request.outputs.has(&Destination::Image)) {
        bail!("the daemon has reported no image");
    }
    let mut digest = id.clone();
    for name in request.outputs.names.iter().filter(|_| request.outputs.is_pushed) {
        digest = push(context, name, style).await?;
    }
    if let Some(id) = id.as_ref().filter(|_| is_quiet && !has_archive_on_stdout) {
        context.console.write_line(id)?;
    }
    let names = request.outputs.names.iter().map(|name| Ok(name.parse::<Reference>()?.to_string()));
    let names = Some(names.collect::<Result<Vec<_>>>()?.join(",")).filter(|names| !names.is_empty());
    let fields = [
        ("containerimage.config.digest", id.clone()),
        ("containerimage.digest", digest),
        ("image.name", names),
    ];
    let metadata: serde_json::Value =
        fields.into_iter().filter_map(|(key, value)| Some((key, json!(value?)))).collect();
    let files =
        [arguments.iidfile.zip(id), arguments.metadata_file.map(|path| (path, format!("{metadata:#}\n")))];
    for (path, text) in files.into_iter().flatten() {
        std::fs::write(&path, text).with_context(|| format!("write {}", path.display()))?;
    }
    Ok(())
}

/// Pushes an image, and returns the digest of its manifest.
async fn push(context: &mut Context, name: &str, style: Style) -> Result<Option<String>> {
    let reference: Reference = name.parse()?;
    let route = Route::new(format!("/images/{}/push", percent_encode_path(&reference.familiar_name())))
        .with("tag", reference.tag().unwrap_or("latest"))
        .with_registry_auth(credentials::auth_header(name));
    display::show(&mut context.console, context.engine.post_lines(route).await?, style).await
}

impl Arguments {
    /// Returns `true` if any manager can run the build. The node `self` would be another one there.
    pub fn is_cluster_wide(&self) -> bool {
        are_stack_images(&self.tag) && self.node.as_deref() != Some("self")
    }

    fn request(&self) -> Result<Request> {
        let mut outputs = Outputs { names: self.tag.clone(), is_pushed: self.push, exporters: Vec::new() };
        parse_all::<(), ()>("output", &self.output, |text| outputs.add(text))?;
        if self.load || self.iidfile.is_some() || !self.tag.is_empty() {
            outputs.require_image();
        }
        if outputs.is_pushed && outputs.names.is_empty() {
            bail!("an image needs a name to be pushed: add --tag REGISTRY/NAME");
        }
        // An argument without a value has that of the environment, if there is any.
        let build_arg = |text: &String| match text.split_once('=') {
            Some((name, value)) => Some((name.to_owned(), value.to_owned())),
            None => Some((text.clone(), std::env::var(text).ok()?)),
        };
        let cache_from: Vec<Vec<String>> = parse_all("cache-from", &self.cache_from, values::cache_images)?;
        Ok(Request {
            outputs,
            placement: Placement::default(),
            build_args: values::default_args().chain(self.build_arg.iter().filter_map(build_arg)).collect(),
            labels: flags::text::pairs(&self.label),
            target: self.target.clone(),
            platform: self.platform.clone(),
            no_cache: self.no_cache,
            no_cache_stages: self.no_cache_filter.clone(),
            cache_from: cache_from.concat(),
            pull: self.pull,
            network: self.network.clone(),
            allows_host_network: !self.allow.is_empty(),
            extra_hosts: self.add_host.iter().map(|host| host.replacen('=', ":", 1)).collect(),
            shm_size_bytes: self.shm_size,
            memory_bytes: self.memory,
            ulimits: self.ulimit.clone(),
            cgroup_parent: self.cgroup_parent.clone(),
            secrets: parse_all("secret", &self.secret, |text| {
                values::secret(text, |name| std::env::var_os(name))
            })?,
            ssh: parse_all("ssh", &self.ssh, values::ssh)?,
            contexts: parse_all("build-context", &self.build_context, values::named_context)?,
        })
    }
}

fn parse_all<T, C: FromIterator<T>>(
    flag: &str,
    texts: &[String],
    mut parse: impl FnMut(&str) -> Result<T>,
) -> Result<C> {
    texts
        .iter()
        .map(|text| parse(text).with_context(|| format!("invalid argument {text:?} for --{flag}")))
        .collect()
}
