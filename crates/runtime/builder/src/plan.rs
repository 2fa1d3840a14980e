//! The plan of a build: the stages that its target needs, with expanded variables and resolved names. Pure.
//!
//! Variables and `ONBUILD` triggers come from base images, so the [`Planner`] asks for images until it has all.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use dockerfile::{Arg, Copy, Dockerfile, Instruction, InstructionKind, Scope, Source, Stage, find_stage};
use image::{ConfigBuilder, ImageConfig, Platform, Reference};

use crate::error::instruction_error;
use crate::limits::StageBudget;
use crate::mount_options::MountSpec;
use crate::stage::StageState;
use crate::{BuildRequest, Error, NamedContext, NoCache, build_args};

/// The base of an image without files.
const SCRATCH: &str = "scratch";

/// What a build executes.
#[derive(Debug, Default)]
pub(crate) struct Plan {
    /// By their position in the Dockerfile. A stage uses only earlier ones.
    pub(crate) stages: BTreeMap<usize, PlannedStage>,
    pub(crate) target: usize,
    pub(crate) images: BTreeMap<ImageName, Arc<StageState>>,
    pub(crate) source_date_epoch: Option<i64>,
    /// The arguments of the request that no `ARG` declares.
    pub(crate) unused_args: Vec<String>,
}

/// A stage of a [`Plan`].
#[derive(Debug)]
pub(crate) struct PlannedStage {
    /// Its name in the progress; empty for the only stage of a file.
    pub(crate) label: String,
    /// The text of its `FROM`.
    pub(crate) text: String,
    pub(crate) base: Rootfs,
    pub(crate) steps: Vec<Step>,
    /// The number of steps at the start that come from the base.
    pub(crate) triggers: usize,
    pub(crate) ignores_cache: bool,
}

/// An instruction with expanded variables. The defaults of an `ARG` are its final values.
#[derive(Debug)]
pub(crate) struct Step {
    pub(crate) instruction: Instruction,
    /// The files that `COPY` or `ADD` reads.
    pub(crate) input: Option<Input>,
    /// The mounts of `RUN`, each with the files that it reads.
    pub(crate) mounts: Vec<(MountSpec, Option<Input>)>,
}

impl Step {
    pub(crate) fn inputs(&self) -> impl Iterator<Item = &Input> {
        self.input.iter().chain(self.mounts.iter().filter_map(|(_, input)| input.as_ref()))
    }
}

/// Files that a step reads.
#[derive(Debug, Clone)]
pub(crate) enum Input {
    Directory(Directory),
    Rootfs(Rootfs),
}

/// A build context.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Directory {
    Main,
    /// A named directory of the client.
    Client(String),
    Url(String),
}

/// Layers with a configuration.
#[derive(Debug, Clone)]
pub(crate) enum Rootfs {
    Stage(usize),
    Image(ImageName),
    /// `scratch`, or the result of another build.
    Ready(Arc<StageState>),
}

/// An image that a build needs.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ImageName {
    /// A reference or an ID.
    pub(crate) name: String,
    pub(crate) platform: Option<String>,
}

/// The variables and triggers that a stage passes on to those that are based on it.
#[derive(Debug, Clone)]
struct Inherited {
    config: ConfigBuilder,
    args: BTreeMap<String, String>,
}

impl Inherited {
    fn from_image(state: &StageState) -> Self {
        let ImageConfig { env, on_build, .. } = &state.config.config;
        let config = ImageConfig { env: env.clone(), on_build: on_build.clone(), ..ImageConfig::default() };
        Self { config: ConfigBuilder::new(config), args: BTreeMap::new() }
    }
}

/// Creates a [`Plan`].
pub(crate) struct Planner<'a> {
    file: &'a Dockerfile,
    request: &'a BuildRequest,
    scope: Scope,
    plan: Plan,
    /// The stages that are needed and not planned yet, with their bases.
    pending: BTreeMap<usize, Input>,
    inherited: BTreeMap<usize, Inherited>,
    missing: BTreeSet<ImageName>,
    budget: StageBudget,
}

impl<'a> Planner<'a> {
    pub(crate) fn new(file: &'a Dockerfile, request: &'a BuildRequest) -> Result<Self, Error> {
        let target = match request.target.as_str() {
            "" => file.stages.len() - 1,
            name => find_stage(&file.stages, name).ok_or_else(|| Error::NoSuchTarget(name.to_owned()))?,
        };
        let platform = request.platform.clone().unwrap_or_else(Platform::host);
        let automatic = build_args::automatic(&platform, file.stages[target].name.as_deref());
        let mut scope = Scope::new(request.build_args.clone(), automatic);
        for arg in &file.args {
            define_variables(&expand(arg, &scope, file.escape)?.kind, &mut scope);
        }
        let epoch = request.build_args.get(build_args::SOURCE_DATE_EPOCH).map(String::as_str);
        let epoch = epoch.or(scope.get(build_args::SOURCE_DATE_EPOCH)).unwrap_or_default();
        let plan = Plan { target, source_date_epoch: build_args::parse_epoch(epoch)?, ..Plan::default() };
        let (pending, inherited, missing, budget) = Default::default();
        Ok(Self { file, request, scope, plan, pending, inherited, missing, budget })
    }

    /// Plans the stages whose bases are known with these further images. Returns the images that it still needs.
    pub(crate) fn advance(
        &mut self,
        images: BTreeMap<ImageName, Arc<StageState>>,
    ) -> Result<BTreeSet<ImageName>, Error> {
        self.plan.images.extend(images);
        self.require(&Input::Rootfs(Rootfs::Stage(self.plan.target)))?;
        while let Some((index, inherited)) =
            self.pending.iter().find_map(|(index, base)| Some((*index, self.inherit(base)?)))
        {
            let base = self.pending.remove(&index).expect("it was just found");
            self.plan_stage(index, base, inherited)?;
        }
        Ok(std::mem::take(&mut self.missing))
    }

    pub(crate) fn finish(self) -> Plan {
        let unused_args = self.scope.unused_build_args().into_iter().map(str::to_owned).collect();
        Plan { unused_args, ..self.plan }
    }

    /// Notes that an input is needed, and with a stage all that it is based on.
    fn require(&mut self, input: &Input) -> Result<(), Error> {
        let mut input = input.clone();
        while let Input::Rootfs(Rootfs::Stage(index)) = input {
            if self.pending.contains_key(&index) || self.plan.stages.contains_key(&index) {
                return Ok(());
            }
            input = self.base(index)?;
            self.pending.insert(index, input.clone());
        }
        if let Input::Rootfs(Rootfs::Image(name)) = input
            && !self.plan.images.contains_key(&name)
        {
            self.missing.insert(name);
        }
        Ok(())
    }

    /// Returns what a stage gets from its base, or `None` if that is not known yet.
    fn inherit(&self, base: &Input) -> Option<Inherited> {
        match base {
            Input::Rootfs(Rootfs::Stage(index)) => self.inherited.get(index).cloned(),
            Input::Rootfs(Rootfs::Image(name)) => Some(Inherited::from_image(self.plan.images.get(name)?)),
            Input::Rootfs(Rootfs::Ready(state)) => Some(Inherited::from_image(state)),
            Input::Directory(_) => Some(Inherited::from_image(&StageState::scratch(Platform::host()))),
        }
    }

    /// Returns the named context that replaces a stage.
    fn replacement(&self, stage: &'a Stage) -> Option<&'a str> {
        stage.name.as_deref().filter(|name| find_context(self.request, name).is_some())
    }

    fn base(&self, index: usize) -> Result<Input, Error> {
        let stage = &self.file.stages[index];
        let failed =
            |reason| Error::Instruction { instruction: stage.text.clone(), line: stage.line, reason };
        let expand = |word: &str| {
            self.scope.expand_global(word, self.file.escape).map_err(|error| failed(error.to_string()))
        };
        let name = expand(self.replacement(stage).unwrap_or(&stage.base))?;
        if name.is_empty() {
            return Err(failed(format!("base name ({}) should not be blank", stage.base)));
        }
        let platform =
            match stage.platform.as_deref().map(expand).transpose()?.filter(|text| !text.is_empty()) {
                Some(text) => Some(text.parse::<Platform>().map_err(|error| failed(error.to_string()))?),
                None => self.request.platform.clone(),
            };
        Ok(self.resolve(&name, index, platform.as_ref()))
    }

    /// Resolves a name in a stage: to a named context, an earlier stage or an image, in this order.
    fn resolve(&self, name: &str, stage: usize, platform: Option<&Platform>) -> Input {
        let image = |name| Rootfs::Image(ImageName { name, platform: platform.map(Platform::to_string) });
        Input::Rootfs(match find_context(self.request, name) {
            Some(NamedContext::Directory(name)) => return Input::Directory(Directory::Client(name.clone())),
            Some(NamedContext::Url(url)) => return Input::Directory(Directory::Url(url.clone())),
            Some(NamedContext::Image(reference)) => image(reference.to_string()),
            Some(NamedContext::Result(result)) => Rootfs::Ready(result.state.clone()),
            None => match find_stage(&self.file.stages[..stage], name) {
                Some(index) => Rootfs::Stage(index),
                None if name == SCRATCH => scratch(platform),
                None => image(name.to_owned()),
            },
        })
    }

    fn plan_stage(&mut self, index: usize, base: Input, mut inherited: Inherited) -> Result<(), Error> {
        let stage = &self.file.stages[index];
        let (base, mut steps) = match base {
            Input::Rootfs(rootfs) => (rootfs, Vec::new()),
            Input::Directory(_) => (scratch(self.request.platform.as_ref()), vec![copy_all(stage, base)]),
        };
        self.scope.enter_stage(&inherited.config.config.env);
        self.scope.inherit_args(&inherited.args);
        for text in std::mem::take(&mut inherited.config.config.on_build) {
            let trigger = dockerfile::parse_trigger(&text).map_err(|error| Error::Instruction {
                instruction: stage.text.clone(),
                line: stage.line,
                reason: error.to_string(),
            })?;
            self.budget.deduct(text.len())?;
            steps.push(self.plan_step(index, &Instruction { line: stage.line, ..trigger })?);
        }
        let triggers = steps.len();
        if self.replacement(stage).is_none() {
            for instruction in &stage.instructions {
                steps.push(self.plan_step(index, instruction)?);
            }
        }
        for Step { instruction, .. } in &steps {
            if matches!(instruction.kind, InstructionKind::Env(_) | InstructionKind::OnBuild(_)) {
                inherited
                    .config
                    .apply(&instruction.kind)
                    .map_err(|error| instruction_error(instruction, error))?;
            }
        }
        inherited.args = self.scope.stage_args().clone();
        self.budget.deduct_texts(&inherited.config.config.env)?;
        self.budget.deduct_args(&inherited.args)?;
        self.inherited.insert(index, inherited);
        let label = match &stage.name {
            Some(name) => name.clone(),
            None if self.file.stages.len() == 1 => String::new(),
            None => format!("stage-{index}"),
        };
        let ignores_cache = self.ignores_cache(if label.is_empty() { "stage-0" } else { &label }, &base);
        let planned = PlannedStage { label, text: stage.text.clone(), base, steps, triggers, ignores_cache };
        self.plan.stages.insert(index, planned);
        Ok(())
    }

    fn ignores_cache(&self, label: &str, base: &Rootfs) -> bool {
        match &self.request.no_cache {
            NoCache::None => false,
            NoCache::All => true,
            // What follows a repeated step may depend on it through a cache mount alone.
            NoCache::Stages(names) => {
                names.iter().any(|name| name.eq_ignore_ascii_case(label))
                    || matches!(base, Rootfs::Stage(index) if self.plan.stages[index].ignores_cache)
            }
        }
    }

    fn plan_step(&mut self, stage: usize, instruction: &Instruction) -> Result<Step, Error> {
        let mut instruction = expand(instruction, &self.scope, self.file.escape)?;
        define_variables(&instruction.kind, &mut self.scope);
        if let InstructionKind::Arg(args) = &mut instruction.kind {
            for Arg { name, default } in args {
                *default = self.scope.stage_args().get(name).cloned();
                self.budget.deduct_texts(&*default)?;
            }
        }
        let resolve = |from: Option<&str>| match from.filter(|name| !name.is_empty()) {
            Some(name) => self.resolve(name, stage, self.request.platform.as_ref()),
            None => Input::Directory(Directory::Main),
        };
        let (mut input, mut mounts) = (None, Vec::new());
        if let InstructionKind::Copy(copy) | InstructionKind::Add(copy) = &instruction.kind {
            input = Some(resolve(copy.from.as_deref()));
        }
        if let InstructionKind::Run(run) = &instruction.kind {
            let network = model::BuildAccess::Network(self.request.network_of(run));
            self.request.authorize(network).map_err(|refusal| instruction_error(&instruction, refusal))?;
            if self.request.network_of(run) == "host" && !self.request.allows_host_network {
                return Err(instruction_error(&instruction, Error::HostNetwork));
            }
            for options in &run.mounts {
                let mount =
                    MountSpec::parse(options).map_err(|error| instruction_error(&instruction, error))?;
                let input = mount.source().map(|source| resolve(source.from.as_deref()));
                mounts.push((mount, input));
            }
        }
        let step = Step { instruction, input, mounts };
        for input in step.inputs() {
            if let Input::Rootfs(Rootfs::Image(ImageName { name, .. })) = input
                && find_stage(&self.file.stages, name).is_some_and(|index| index > stage)
            {
                return Err(instruction_error(&step.instruction, Error::LaterStage(name.clone())));
            }
        }
        step.inputs().try_for_each(|input| self.require(input))?;
        Ok(step)
    }
}

/// Adds the variables of an expanded `ARG` or `ENV` to a scope.
pub(crate) fn define_variables(instruction: &InstructionKind, scope: &mut Scope) {
    if let InstructionKind::Arg(args) = instruction {
        args.iter().for_each(|arg| scope.declare(arg));
    }
    if let InstructionKind::Env(pairs) = instruction {
        pairs.iter().for_each(|(name, value)| scope.set_env(name, value));
    }
}

fn expand(instruction: &Instruction, scope: &Scope, escape: char) -> Result<Instruction, Error> {
    let line = instruction.line;
    Ok(instruction.expand(scope, escape).map_err(|kind| dockerfile::Error { line, kind })?)
}

/// Returns a named context. Clients shorten the names of images, and leave out the tag `latest`.
fn find_context<'a>(request: &'a BuildRequest, name: &str) -> Option<&'a NamedContext> {
    let contexts = &request.contexts;
    contexts.get(name).or_else(|| contexts.get(&name.to_lowercase())).or_else(|| {
        let familiar = name.parse::<Reference>().ok()?.familiar();
        contexts.get(&familiar).or_else(|| contexts.get(familiar.strip_suffix(":latest")?))
    })
}

fn scratch(platform: Option<&Platform>) -> Rootfs {
    Rootfs::Ready(Arc::new(StageState::scratch(platform.cloned().unwrap_or_else(Platform::host))))
}

/// Returns the first step of a stage whose base is a directory.
fn copy_all(stage: &Stage, directory: Input) -> Step {
    let copy =
        Copy { sources: vec![Source::Path("/".to_owned())], destination: "/".to_owned(), ..Copy::default() };
    let instruction =
        Instruction { line: stage.line, text: "COPY / /".to_owned(), kind: InstructionKind::Copy(copy) };
    Step { instruction, input: Some(directory), mounts: Vec::new() }
}

#[cfg(test)]
pub(crate) mod tests;
