//! `user`

use std::fs::{self, OpenOptions, Permissions};
use std::io::Write;
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, bail};
use clap::{Args, Subcommand, ValueEnum};
use client::{Context, Route, for_each_name, parse_filters, percent_encode};
use engine_json::{User, UserCreate, UserCreated};
use format::Listing;
use serde_json::json;

const SECONDS_PER_DAY: u64 = 24 * 3600;

/// Commands that manage users of the API.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Create a user with a client certificate
    Create(Create),
    /// List users
    #[command(visible_alias = "list")]
    Ls(Ls),
    /// Remove users, whose certificates are refused from then on
    #[command(visible_alias = "remove")]
    Rm {
        /// Names of users
        #[arg(value_name = "USER", required = true)]
        users: Vec<String>,
    },
}

/// Arguments of `user create`.
#[derive(Debug, Args)]
pub struct Create {
    /// The name
    name: String,
    /// What the user may do
    #[arg(long, value_enum)]
    role: Role,
    /// A stack that a user with the role `deploy` may change, such as `shop*`; repeatable [default: all]
    #[arg(long = "stack", value_name = "PATTERN")]
    stacks: Vec<String>,
    /// The validity of the certificate in days
    #[arg(long, value_name = "DAYS", default_value_t = 365)]
    days: u64,
    /// The new directory for the certificate and its key [default: the name]
    #[arg(short, long, value_name = "DIR")]
    output: Option<PathBuf>,
}

/// Arguments of `user ls`.
#[derive(Debug, Args)]
pub struct Ls {
    /// Only users that match `name=PREFIX` or `role=ROLE`
    #[arg(short, long, value_name = "FILTER")]
    filter: Vec<String>,
    /// Format each user with a Go template, `table TEMPLATE` or `json`
    #[arg(long, value_name = "TEMPLATE")]
    format: Option<String>,
    /// Only display names
    #[arg(short, long, conflicts_with = "format")]
    quiet: bool,
}

/// The role of a user.
#[derive(Debug, Clone, Copy, ValueEnum)]
enum Role {
    /// Reads everything except secrets
    View,
    /// Changes the services of stacks, without access to the hosts
    Deploy,
    /// Has all privileges
    Admin,
}

impl Command {
    /// Runs the command.
    pub async fn run(self, context: &mut Context) -> Result<()> {
        match self {
            Self::Create(arguments) => create(context, arguments).await,
            Self::Ls(arguments) => list(context, arguments).await,
            Self::Rm { users } => {
                for_each_name(context, &users, async |context, name| {
                    context
                        .engine
                        .delete(Route::new(format!("/drover/users/{}", percent_encode(name))))
                        .await?;
                    Ok(context.console.write_line(name)?)
                })
                .await
            }
        }
    }
}

async fn create(context: &mut Context, arguments: Create) -> Result<()> {
    let Create { name, role, stacks, days, output } = arguments;
    let directory = output.unwrap_or_else(|| PathBuf::from(&name));
    if directory.exists() {
        bail!("{} exists: choose another directory with --output", directory.display());
    }
    let role = match role {
        Role::View => "view",
        Role::Deploy => "deploy",
        Role::Admin => "admin",
    };
    let validity_seconds = days.saturating_mul(SECONDS_PER_DAY);
    let body = UserCreate { name, role: role.to_owned(), stacks, validity_seconds };
    let user: UserCreated = context.engine.post(Route::new("/drover/users/create"), &body).await?;
    write_files(&directory, &user).with_context(|| {
        format!("user {0} was created without its files: remove it with `drover user rm {0}`", user.name)
    })?;
    let path = |file: &str| directory.join(file).display().to_string();
    let message = format!(
        "Created user {name}. To use a manager with `--listen tcp://0.0.0.0:2376 --tlsverify`:\n\n    \
         docker context create {name} --docker host=tcp://MANAGER:2376,ca={},cert={},key={}\n",
        path("ca.pem"),
        path("cert.pem"),
        path("key.pem"),
        name = user.name,
    );
    Ok(context.console.write(&message)?)
}

/// Writes the files with the names that clients expect in `DOCKER_CERT_PATH`.
fn write_files(directory: &Path, user: &UserCreated) -> Result<()> {
    fs::create_dir_all(directory).with_context(|| format!("create {}", directory.display()))?;
    fs::set_permissions(directory, Permissions::from_mode(0o700))?;
    for (name, text) in
        [("ca.pem", &user.trust_root), ("cert.pem", &user.certificate), ("key.pem", &user.key)]
    {
        let path = directory.join(name);
        let mut file = OpenOptions::new()
            .write(true)
            .create_new(true)
            .mode(0o600)
            .open(&path)
            .with_context(|| format!("create {}", path.display()))?;
        file.write_all(text.as_bytes()).with_context(|| format!("write {}", path.display()))?;
    }
    Ok(())
}

async fn list(context: &mut Context, arguments: Ls) -> Result<()> {
    let filters = parse_filters(&arguments.filter)?;
    filters.check(&["name", "role"])?;
    if let Some(role) = filters.values("role").iter().find(|role| Role::from_str(role, false).is_err()) {
        bail!("invalid filter 'role={role}': the roles are view, deploy and admin");
    }
    let mut users: Vec<User> = context.engine.get(Route::new("/drover/users")).await?;
    users.retain(|user| filters.is_prefix("name", &user.name) && filters.is_exactly("role", &user.role));
    let rows = users.iter().map(|User { name, role, stacks, created_at, expires_at }| {
        json!({"Name": name, "Role": role, "Stacks": stacks.join(","), "CreatedAt": created_at, "ExpiresAt": expires_at})
    });
    let listing = Listing {
        columns: &[("Name", "NAME"), ("Role", "ROLE"), ("Stacks", "STACKS"), ("ExpiresAt", "EXPIRES")],
        extra: &[("CreatedAt", "CREATED")],
        rows: rows.collect(),
    };
    let format = if arguments.quiet { Some("{{.Name}}") } else { arguments.format.as_deref() };
    Ok(context.console.write(&listing.render(format)?)?)
}
