//! The variables that instructions can use.

use std::collections::{BTreeMap, BTreeSet};

use crate::budget::{Budget, Resource};
use crate::error::ErrorKind;
use crate::expand::{self, Variables};
use crate::instruction::Arg;

/// Arguments that need no `ARG`. They are passed to `RUN`, but do not affect the cache or the history.
const PREDEFINED: [&str; 10] = [
    "HTTP_PROXY",
    "http_proxy",
    "HTTPS_PROXY",
    "https_proxy",
    "FTP_PROXY",
    "ftp_proxy",
    "NO_PROXY",
    "no_proxy",
    "ALL_PROXY",
    "all_proxy",
];

/// The build arguments and environment variables at one point of a Dockerfile, and the budget of its build.
#[derive(Debug, Default)]
pub struct Scope {
    /// The arguments of the request (`--build-arg`).
    build_args: BTreeMap<String, String>,
    /// Those that an `ARG` declares.
    used_build_args: BTreeSet<String>,
    /// The platform of the build, such as `TARGETARCH`. Stages must declare the ones that they use.
    platform_args: BTreeMap<String, String>,
    /// The arguments before the first stage.
    global_args: BTreeMap<String, String>,
    /// The arguments of the current stage.
    args: BTreeMap<String, String>,
    env: BTreeMap<String, String>,
    is_in_stage: bool,
    pub(crate) budget: Budget,
}

impl Scope {
    /// Creates the scope before the first stage.
    pub fn new(build_args: BTreeMap<String, String>, platform_args: BTreeMap<String, String>) -> Self {
        Self { build_args, platform_args, ..Self::default() }
    }

    /// Declares an argument, whose default is already expanded.
    pub fn declare(&mut self, arg: &Arg) {
        let Arg { name, default } = arg;
        let given = self.build_args.get(name).cloned();
        if given.is_some() {
            self.used_build_args.insert(name.clone());
        }
        let inherited = || self.global_args.get(name).or_else(|| self.platform_args.get(name)).cloned();
        let Some(value) = given.or_else(|| default.clone()).or_else(inherited) else { return };
        let args = if self.is_in_stage { &mut self.args } else { &mut self.global_args };
        args.insert(name.clone(), value);
    }

    /// Starts a stage with the environment of its base image, and forgets the arguments of the stage before.
    pub fn enter_stage(&mut self, env: &[String]) {
        self.args.clear();
        self.is_in_stage = true;
        let pair = |entry: &String| {
            let (name, value) = entry.split_once('=').unwrap_or((entry, ""));
            (name.to_owned(), value.to_owned())
        };
        self.env = env.iter().map(pair).collect();
    }

    /// Returns the arguments of the current stage, which a stage based on it inherits.
    pub fn stage_args(&self) -> &BTreeMap<String, String> {
        &self.args
    }

    /// Adds the arguments of the stage that the current one is based on.
    pub fn inherit_args(&mut self, args: &BTreeMap<String, String>) {
        self.args.extend(args.clone());
    }

    pub fn set_env(&mut self, name: &str, value: &str) {
        self.env.insert(name.to_owned(), value.to_owned());
    }

    /// Returns the value of a variable. `ENV` takes precedence over `ARG`.
    pub fn get(&self, name: &str) -> Option<&str> {
        if !self.is_in_stage {
            return self.get_global(name);
        }
        self.env.get(name).or_else(|| self.args.get(name)).map(String::as_str)
    }

    /// Returns the value of an argument before the first stage.
    pub(crate) fn get_global(&self, name: &str) -> Option<&str> {
        self.global_args.get(name).or_else(|| self.platform_args.get(name)).map(String::as_str)
    }

    /// Deducts the value that an `ARG` takes from the request or from before the first stage.
    pub(crate) fn deduct_inherited(&self, name: &str) -> Result<(), ErrorKind> {
        let value = self.build_args.get(name).map(String::as_str).or_else(|| self.get_global(name));
        self.budget.deduct(Resource::VariableBytes, value.map_or(0, str::len))
    }

    /// Expands the base image or platform of a `FROM`, which knows only the arguments before the first stage.
    pub fn expand_global(&self, word: &str, escape: char) -> Result<String, ErrorKind> {
        expand::expand(word, self, Variables::Global, escape)
    }

    /// Returns the arguments that `RUN` gets as environment variables and that affect the cache.
    pub fn run_args(&self) -> Vec<String> {
        let is_visible = |(name, _): &(&String, &String)| !self.env.contains_key(*name);
        self.args.iter().filter(is_visible).map(|(name, value)| format!("{name}={value}")).collect()
    }

    /// Returns the predefined arguments of the request that no `ARG` declares.
    pub fn predefined_args(&self) -> Vec<String> {
        let is_implicit = |(name, _): &(&String, &String)| {
            PREDEFINED.contains(&name.as_str())
                && !self.args.contains_key(*name)
                && !self.env.contains_key(*name)
        };
        self.build_args.iter().filter(is_implicit).map(|(name, value)| format!("{name}={value}")).collect()
    }

    /// Returns the names of arguments of the request that the Dockerfile does not use.
    pub fn unused_build_args(&self) -> Vec<&str> {
        let is_unused = |name: &&str| !self.used_build_args.contains(*name) && !PREDEFINED.contains(name);
        self.build_args.keys().map(String::as_str).filter(is_unused).collect()
    }
}
