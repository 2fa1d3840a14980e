//! Changes the path of a request.

use route::Rewrite;

use super::Context;
use super::headers::{is_spelling_of, remove_from_request};
use crate::{Fields, Reply, RequestHead, path, percent};

const REPLACED_PATH: &str = "X-Replaced-Path";

/// Returns the first of the prefixes with which a target begins, and the target without it.
pub(crate) fn without_prefix<'p>(prefixes: &'p [String], target: &[u8]) -> Option<(&'p str, Vec<u8>)> {
    prefixes.iter().find_map(|prefix| {
        Some((prefix.as_str(), path::with_leading_slash(path::strip_prefix(target, prefix)?)))
    })
}

impl<H: RequestHead> Context<'_, H> {
    pub(super) fn strip_prefix(&mut self, prefixes: &[String]) -> Result<(), Reply> {
        let sent = self.head.request(self.client).target;
        let Some((prefix, target)) = without_prefix(prefixes, sent) else { return Ok(()) };
        self.has_empty_path = matches!(path::strip_prefix(sent, prefix), Some([] | [b'?', ..]));
        self.head.fields_mut().append("X-Forwarded-Prefix", prefix.as_bytes());
        self.set_target(&target)
    }

    pub(super) fn rewrite(&mut self, rewrite: &Rewrite) -> Result<(), Reply> {
        let reports_path = !matches!(rewrite, Rewrite::AddPrefix(_));
        if reports_path && !self.owns_replaced_path {
            remove_from_request(self.head.fields_mut(), |name| is_spelling_of(name, REPLACED_PATH));
            self.owns_replaced_path = true;
        }
        let target = String::from_utf8_lossy(self.head.request(self.client).target).into_owned();
        let (path, query) = target.split_at(target.find('?').unwrap_or(target.len()));
        // As in Traefik, `/a` without `/a` and with `/b` is `/b`. A pattern such as `^/(.*)` must still match all paths.
        let path = if self.has_empty_path && !matches!(rewrite, Rewrite::Regex(_)) { "" } else { path };
        let changed = match rewrite {
            Rewrite::AddPrefix(prefix) => Some(format!("{prefix}{path}")),
            Rewrite::Replace(path) => Some(path.clone()),
            Rewrite::Regex(substitution) => {
                let normalized = percent::normalize(path.as_bytes());
                substitution.apply(&String::from_utf8_lossy(&normalized), &mut self.budget)?
            }
        };
        let Some(changed) = changed else { return Ok(()) };
        self.has_empty_path = false;
        if reports_path {
            self.head.fields_mut().append(REPLACED_PATH, path.as_bytes());
        }
        self.set_target(&path::with_leading_slash((changed + query).as_bytes()))
    }

    fn set_target(&mut self, target: &[u8]) -> Result<(), Reply> {
        // `^/a(.*) /public/$1` turns `/a../secret` into `/public/../secret`.
        if path::normalize(target).is_none() && !self.route.policy.allows_dot_segments() {
            return Err(Reply::new(400, "the rewritten path has . or .. segments, or NUL\n"));
        }
        if self.sent_target.is_none() && self.route.is_redirect() {
            self.sent_target = Some(self.head.request(self.client).target.to_vec());
        }
        self.head.set_target(target)
    }
}
