//! Lists of middlewares, in routers and chains.

use std::collections::BTreeMap;

use super::{Reader, TraefikError, keys, without_provider};
use crate::{Labels, MIDDLEWARES_MAX, Middleware, OptionError, Reason, Reference, values};

pub(super) const DEPTH_MAX: usize = 8;

/// The middlewares that one service defines, by their names.
pub(super) type Middlewares = BTreeMap<String, Vec<Middleware>>;

/// The names of middlewares that a service lists, including those that it defines itself.
#[derive(Debug, Default)]
pub struct MiddlewareLists<'l> {
    pub of_routers: Vec<&'l str>,
    /// By the name of the chain in lower case.
    of_chains: BTreeMap<String, Vec<&'l str>>,
}

impl<'l> MiddlewareLists<'l> {
    pub fn of(labels: &'l Labels) -> Self {
        let mut lists = Self::default();
        for (key, _, value) in keys(labels) {
            let list = match key.splitn(4, '.').collect::<Vec<_>>()[..] {
                ["http", "routers", _, "middlewares"] => &mut lists.of_routers,
                ["http", "middlewares", name, "chain.middlewares"] => {
                    lists.of_chains.entry(name.to_owned()).or_default()
                }
                _ => continue,
            };
            list.extend(values::list(value).map(without_provider).filter(|name| !name.contains('@')));
        }
        lists
    }

    /// Removes the members of a chain, and returns them. Other middlewares have none.
    pub fn take_chain(&mut self, name: &str) -> Vec<&'l str> {
        self.of_chains.remove(&name.to_ascii_lowercase()).unwrap_or_default()
    }
}

/// Parses names separated by commas. Those of the file provider are option sets.
pub(super) fn references(text: &str) -> Result<Vec<Middleware>, Reason> {
    let reference = |text: &str| {
        let name = without_provider(text);
        match name.to_ascii_lowercase().split_once('@') {
            None if !name.contains(char::is_control) => Ok(Reference::Middleware(name.to_owned())),
            Some((set, "file")) if values::is_name(set) => Ok(Reference::Set(set.to_owned())),
            None | Some(_) => Err(values::expected(text, "NAME, NAME@swarm, NAME@docker or NAME@file")),
        }
    };
    values::list(text).map(|text| reference(text).map(Middleware::Reference)).collect()
}

/// Replaces the references to middlewares of the same service. The cluster resolves the others.
pub(super) fn expand(
    steps: &[Middleware],
    defined: &Middlewares,
    reader: &Reader,
) -> Result<Vec<Middleware>, Reason> {
    let (mut expanded, mut stack) = (Vec::new(), vec![steps.iter()]);
    while let Some(chain) = stack.last_mut() {
        let Some(step) = chain.next() else {
            stack.pop();
            continue;
        };
        reader.memory_budget.deduct(step.size_bytes())?;
        if let Middleware::Reference(Reference::Middleware(name)) = step
            && let Some(members) = defined.get(name)
        {
            if stack.len() > DEPTH_MAX {
                return Err(TraefikError::DeepChain.into());
            }
            stack.push(members.iter());
        } else if expanded.len() == MIDDLEWARES_MAX {
            return Err(OptionError::TooManyMiddlewares.into());
        } else {
            expanded.push(step.clone());
        }
    }
    Ok(expanded)
}
