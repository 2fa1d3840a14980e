//! Evaluates the conditions of routes for one request. Pure.

use std::borrow::Cow;
use std::cell::{Cell, OnceCell, RefCell};

use percent_encoding::percent_decode;
use route::{Budget, Condition, Matcher, PathMatch, Pattern, Scheme, ValueMatch};

use crate::{Fields, Request, host, path, percent};

/// The way in which the letters of paths are compared.
#[derive(Clone, Copy)]
pub(crate) enum Case {
    Exact,
    Any,
}

/// A request while its route is searched, with the cost of that search.
pub(crate) struct Evaluation<'r, F> {
    request: &'r Request<'r, F>,
    routing_path: OnceCell<Cow<'r, [u8]>>,
    budget: RefCell<Budget>,
    is_exhausted: Cell<bool>,
}

impl Case {
    pub(crate) fn matches(self, expected: &PathMatch, path: &[u8]) -> bool {
        let own = expected.path.as_bytes();
        path.split_at_checked(own.len()).is_some_and(|(start, rest)| {
            let is_equal = match self {
                Self::Exact => start == own,
                Self::Any => start.eq_ignore_ascii_case(own),
            };
            is_equal && expected.allows(rest)
        })
    }
}

impl<'r, F: Fields> Evaluation<'r, F> {
    pub(crate) fn new(request: &'r Request<'r, F>) -> Self {
        Self {
            request,
            routing_path: OnceCell::new(),
            budget: RefCell::default(),
            is_exhausted: Cell::new(false),
        }
    }

    /// Returns the scheme that the client has used.
    pub(crate) fn scheme(&self) -> Scheme {
        self.request.scheme
    }

    /// Returns `true` if a condition was too costly. All results are void then, and the request must be refused.
    pub(crate) fn is_exhausted(&self) -> bool {
        self.is_exhausted.get()
    }

    /// Returns `true` if the conditions select the request, which has this decoded path. Patterns see Traefik's reading.
    pub(crate) fn is_selected_by(&self, conditions: &[Condition], decoded: &[u8]) -> bool {
        conditions.iter().all(|condition| {
            let path: &[u8] = if matches!(condition.matcher, Matcher::PathPattern { .. }) {
                self.routing_path.get_or_init(|| percent::routing_path(self.request.target))
            } else {
                decoded
            };
            self.holds([condition], path, Case::Exact)
        })
    }

    /// Returns `true` if all conditions hold for the request, with this reading of its path.
    pub(crate) fn holds<'c>(
        &self,
        conditions: impl IntoIterator<Item = &'c Condition>,
        path: &[u8],
        case: Case,
    ) -> bool {
        conditions
            .into_iter()
            .all(|it| self.spend(1) && self.matches(&it.matcher, path, case) != it.is_negated)
    }

    fn matches(&self, matcher: &Matcher, path: &[u8], case: Case) -> bool {
        let request = self.request;
        match matcher {
            // Some backends take `post` for `POST`.
            Matcher::Method(method) => request.method.eq_ignore_ascii_case(method.as_bytes()),
            Matcher::Client(range) => range.contains(request.client),
            Matcher::Host(pattern) => {
                self.spend(request.authority.len())
                    && pattern.includes(&String::from_utf8_lossy(&host::normalize(request.host())))
            }
            Matcher::HostPattern(pattern) => self.search(pattern, &host::normalize(request.host())),
            Matcher::Path(expected) => case.matches(expected, path),
            Matcher::PathPattern { exact, in_any_case } => match case {
                Case::Exact => self.search(exact, path),
                Case::Any => self.search(in_any_case, path),
            },
            Matcher::Header { name, value } => {
                request.fields.values(name).any(|found| self.is_value(value, found))
            }
            Matcher::Query { name, value } => {
                self.spend(request.target.len())
                    && parameters(request.target, name).any(|found| self.is_value(value, &found))
            }
        }
    }

    fn is_value(&self, expected: &ValueMatch, found: &[u8]) -> bool {
        match expected {
            ValueMatch::Exact(text) => text.as_bytes() == found,
            ValueMatch::Pattern(pattern) => self.search(pattern, found),
        }
    }

    fn search(&self, pattern: &Pattern, text: &[u8]) -> bool {
        let result = pattern.is_match_within(&String::from_utf8_lossy(text), &mut self.budget.borrow_mut());
        result.inspect_err(|_| self.is_exhausted.set(true)).unwrap_or(false)
    }

    fn spend(&self, steps: usize) -> bool {
        if self.budget.borrow_mut().deduct(steps).is_err() {
            self.is_exhausted.set(true);
        }
        !self.is_exhausted()
    }
}

/// Returns the values of a parameter in the query of a target. Like Traefik, it takes `;` for `&`.
fn parameters(target: &[u8], name: &str) -> impl Iterator<Item = Vec<u8>> {
    let query = target.get(path::without_query(target).len() + 1..).unwrap_or_default();
    query.split(|byte| b"&;".contains(byte)).filter_map(move |pair| {
        let mut parts = pair.splitn(2, |byte| *byte == b'=');
        decode(parts.next()?).eq(name.bytes()).then(|| decode(parts.next().unwrap_or_default()).collect())
    })
}

/// Decodes a part of a query, in which `+` is a space.
fn decode(text: &[u8]) -> impl Iterator<Item = u8> {
    text.split(|byte| *byte == b'+')
        .flat_map(|word| std::iter::once(b' ').chain(percent_decode(word)))
        .skip(1)
}

#[cfg(test)]
mod tests {
    use crate::message::fields;
    use crate::router::tests::{named_router, outcome, request};

    #[test]
    fn matchers_and_their_negations_are_complementary() {
        let fields = fields(&[("x-a", "one"), ("x-a", "two")]);
        let request = request("https://A.b.:443/%63/d?e=f+%2B&g;h=1", &fields);

        for (matchers, expected) in [
            (
                "Host(`*.b`)|HostRegexp(`^a.b$`)|Path(`/c/d`)|PathRegexp(`c/.$`)|Method(`get`)|ClientIP(`192.0.2.0/24`)",
                "yes",
            ),
            (
                "Header(`X-A`,`two`)|HeaderRegexp(`x-a`,`^t`)|Query(`e`,`f +`)|Query(`g`)|QueryRegexp(`h`,`1`)",
                "yes",
            ),
            (
                "Host(`b`)|HostRegexp(`443`)|PathPrefix(`/d`)|PathRegexp(`e=`)|Method(`PUT`)|ClientIP(`::/0`)",
                "no",
            ),
            ("Header(`X-A`,`TWO`)|HeaderRegexp(`X-B`,`.*`)|Query(`e`)|QueryRegexp(`i`,`.*`)", "no"),
        ] {
            for matcher in matchers.split('|') {
                for priority in [1, 999] {
                    let router = named_router(&[
                        ("yes", matcher),
                        ("no", &format!("!{matcher} | priority={priority}")),
                    ]);

                    assert_eq!(
                        *router.select(&request).unwrap().choose(|_| true).upstream,
                        expected,
                        "{matcher}"
                    );
                }
            }
        }
    }

    #[test]
    fn other_spellings_of_a_path_evade_neither_negations_nor_patterns() {
        let router = named_router(&[
            ("open", "Host(`a`) && !PathPrefix(`/admin`)"),
            ("office", "Host(`a`) && ClientIP(`10.0.0.0/8`)"),
            ("open", "Host(`b`)"),
            ("secret", "Host(`b`) && PathRegexp(`^/Admin`) | middlewares=auth"),
            ("open", "Host(`c`) && !PathRegexp(`^/app/admin`) | middlewares=strip"),
            ("fallback", "Host(`c`) | priority=1"),
            ("secret", "Host(`b`) && PathRegexp(`^/a%40`) | middlewares=auth"),
            ("secret", "Host(`b`) && PathRegexp(`^/p/[^/]+/x`) | middlewares=auth"),
        ]);

        for (urls, expected) in [
            (r"a/ADMIN a/;x/admin a/\admin b/admin b/;x/Admin c/appadmin c/app/Admin", "400"),
            ("a/admin a//%61dmin", "404"),
            ("a/Other;x b/Other c/app/x", "open"),
            ("b/Admin b//%41dmin b/a%40 b/%61%40 b/p/a%2fb/x", "secret"),
            ("b/p%2Fa%2Fx c/app%2Fadmin", "400"),
        ] {
            for url in urls.split(' ') {
                assert_eq!(outcome(&router, &format!("https://{url}")), expected, "{url}");
            }
        }
    }

    #[test]
    fn request_that_is_too_long_for_a_pattern_reaches_no_other_route() {
        let router = named_router(&[
            ("open", "Host(`a`)"),
            ("secret", "Host(`a`) && PathRegexp(`^/x`) | middlewares=auth"),
        ]);

        assert_eq!(outcome(&router, &format!("https://a/{}", "x".repeat(40_000))), "414");
    }

    #[test]
    fn highest_priority_gets_all_requests_of_a_url() {
        let router = named_router(&[("site", "Host(`a`)"), ("notice", "Host(`a`) | priority=99")]);

        assert!((0..50).all(|_| outcome(&router, "https://a/") == "notice"));
    }
}
