//! `user`

mod credentials;

use anyhow::{Context as _, Result, bail};
use clap::{Args, Subcommand, ValueEnum};
use client::{Context, Route, for_each_name, parse_filters, percent_encode};
use engine_json::{User, UserCreate, UserCreated, UserRenew, UserUpdate};
use format::Listing;
use serde_json::json;

use credentials::CredentialFlags;

/// Commands that manage users of the API.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Create a user with a client certificate
    Create(Create),
    /// List users
    #[command(visible_alias = "list")]
    Ls(Ls),
    /// Replace the certificate of a user; the previous one stays valid for a day
    Renew {
        /// The name
        #[arg(value_name = "USER")]
        name: String,
        /// Refuse all previous certificates at once, which fails their running releases
        #[arg(long)]
        revoke: bool,
        #[command(flatten)]
        credentials: CredentialFlags,
    },
    /// Remove users, whose certificates are refused from then on
    #[command(visible_alias = "remove")]
    Rm {
        /// Names of users
        #[arg(value_name = "USER", required = true)]
        users: Vec<String>,
    },
    /// Change the stacks and grants of a user with the role `deploy`
    Update(Update),
}

/// Arguments of `user create`.
#[derive(Debug, Args)]
pub struct Create {
    /// The name
    name: String,
    /// What the user may do
    #[arg(long, value_enum)]
    role: Role,
    /// A stack that a user with the role `deploy` may change and read, such as `shop*`; repeatable [default: all]
    #[arg(long = "stack", value_name = "PATTERN")]
    stacks: Vec<String>,
    /// Allow the role `deploy` a path, host, secret, config, network, alias or auth, such as `secret=db`; repeatable
    #[arg(long = "grant", value_name = "KIND=VALUE")]
    grants: Vec<String>,
    /// Withhold the logs and commands of other stacks [default: true]
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true", requires = "stacks")]
    restrict_reads: Option<bool>,
    #[command(flatten)]
    credentials: CredentialFlags,
}

/// Arguments of `user update`.
#[derive(Debug, Args)]
pub struct Update {
    /// The name
    #[arg(value_name = "USER")]
    name: String,
    /// Allow a path, host, secret, config, network, alias or auth, such as `path=/srv/media:ro`; repeatable
    #[arg(long = "grant-add", value_name = "KIND=VALUE")]
    add_grants: Vec<String>,
    /// Remove a grant; repeatable
    #[arg(long = "grant-rm", value_name = "KIND=VALUE")]
    remove_grants: Vec<String>,
    /// Add a stack that the user may change; repeatable
    #[arg(long = "stack-add", value_name = "PATTERN")]
    add_stacks: Vec<String>,
    /// Remove a stack; repeatable
    #[arg(long = "stack-rm", value_name = "PATTERN")]
    remove_stacks: Vec<String>,
    /// Withhold the logs and commands of other stacks
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    restrict_reads: Option<bool>,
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
            Self::Renew { name, revoke, credentials } => {
                let body = UserRenew {
                    revoke,
                    validity_seconds: credentials.validity_seconds(),
                    addresses: credentials.addresses.clone(),
                };
                renew(context, &name, &credentials, body).await
            }
            Self::Update(arguments) => update(context, arguments).await,
            Self::Rm { users } => {
                for_each_name(context, &users, async |context, name| {
                    context.engine.delete(route(name, "")).await?;
                    Ok(context.console.write_line(name)?)
                })
                .await
            }
        }
    }
}

async fn create(context: &mut Context, arguments: Create) -> Result<()> {
    let Create { name, role, stacks, grants, restrict_reads, credentials } = arguments;
    let destination = credentials.destination(context, &name).await?;
    let role = match role {
        Role::View => "view",
        Role::Deploy => "deploy",
        Role::Admin => "admin",
    };
    // A manager that is not upgraded yet has another default.
    let restrict_reads = restrict_reads.or((!stacks.is_empty()).then_some(true));
    let body = UserCreate {
        name,
        role: role.to_owned(),
        stacks,
        validity_seconds: credentials.validity_seconds(),
        addresses: credentials.addresses.clone(),
    };
    let user: UserCreated = context.engine.post(Route::new("/drover/users/create"), &body).await?;
    let body = UserUpdate { add_grants: grants, restrict_reads, ..UserUpdate::default() };
    if body != UserUpdate::default()
        && let Err(error) = context.engine.post_raw(route(&user.name, "/update"), &body).await
    {
        let removal = context.engine.delete(route(&user.name, "")).await;
        removal.with_context(|| format!("remove the user {}, who got no grants ({error})", user.name))?;
        return Err(error).context("no user was created, since its grants or restrictions were refused");
    }
    destination.write(context, user, "Created")
}

async fn renew(
    context: &mut Context,
    name: &str,
    credentials: &CredentialFlags,
    body: UserRenew,
) -> Result<()> {
    let destination = credentials.destination(context, name).await?;
    let user: UserCreated = context.engine.post(route(name, "/renew"), &body).await?;
    destination.write(context, user, "Renewed")?;
    if !body.revoke {
        context.console.write_error_line(
            "The previous certificate stays valid for up to 24 hours. If it has leaked, renew with --revoke.",
        );
    }
    Ok(())
}

async fn update(context: &mut Context, arguments: Update) -> Result<()> {
    let Update { name, add_grants, remove_grants, add_stacks, remove_stacks, restrict_reads } = arguments;
    let body = UserUpdate { add_stacks, remove_stacks, add_grants, remove_grants, restrict_reads };
    context.engine.post_raw(route(&name, "/update"), &body).await?;
    Ok(context.console.write_line(&name)?)
}

fn route(name: &str, suffix: &str) -> Route {
    Route::new(format!("/drover/users/{}{suffix}", percent_encode(name)))
}

async fn list(context: &mut Context, arguments: Ls) -> Result<()> {
    let filters = parse_filters(&arguments.filter)?;
    filters.check(&["name", "role"])?;
    if let Some(role) = filters.values("role").iter().find(|role| Role::from_str(role, false).is_err()) {
        bail!("invalid filter 'role={role}': the roles are view, deploy and admin");
    }
    let mut users: Vec<User> = context.engine.get(Route::new("/drover/users")).await?;
    users.retain(|user| filters.is_prefix("name", &user.name) && filters.is_exactly("role", &user.role));
    let rows = users.iter().map(
        |User { name, role, stacks, grants, restrict_reads, created_at, expires_at, .. }| {
            json!({"Name": name, "Role": role, "Stacks": stacks.join(","), "Grants": grants.join(","),
            "RestrictReads": restrict_reads.to_string(), "CreatedAt": created_at, "ExpiresAt": expires_at})
        },
    );
    let listing = Listing {
        columns: &[
            ("Name", "NAME"),
            ("Role", "ROLE"),
            ("Stacks", "STACKS"),
            ("ExpiresAt", "EXPIRES"),
            ("RestrictReads", "RESTRICT READS"),
            ("Grants", "GRANTS"),
        ],
        extra: &[("CreatedAt", "CREATED")],
        rows: rows.collect(),
    };
    let format = if arguments.quiet { Some("{{.Name}}") } else { arguments.format.as_deref() };
    Ok(context.console.write(&listing.render(format)?)?)
}
