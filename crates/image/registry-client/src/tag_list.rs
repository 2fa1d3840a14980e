//! The tags of a repository.

use std::collections::BTreeSet;

use reqwest::header::LINK;
use serde::Deserialize;

use crate::error::Error;
use crate::manifest::DOCUMENT_BYTES_MAX;
use crate::repository::Repository;
use crate::request_error::{self, RequestError};

/// Limit for the pages of a list. Registries send 50 to 1,000 tags with each.
const PAGES_MAX: usize = 1_000;

#[derive(Deserialize)]
struct Page {
    tags: Option<Vec<String>>,
}

impl Repository {
    /// Returns all tags of the repository.
    pub async fn list_tags(&self) -> Result<BTreeSet<String>, Error> {
        let invalid = |reason: String| self.context.to_error(RequestError::InvalidResponse(reason));
        let (mut tags, mut query) = (BTreeSet::new(), String::new());
        for _ in 0..PAGES_MAX {
            let url = self.url(&format!("tags/list{query}"));
            let response = self.send(|http| http.get(&url)).await?;
            let link = response.headers().get(LINK).and_then(|link| link.to_str().ok());
            let next = link.and_then(next_query).map(str::to_owned);
            let body = request_error::read_body(
                response,
                DOCUMENT_BYTES_MAX as usize,
                self.connection.stall_timeout,
            );
            let body = body.await.map_err(|failure| self.context.to_error(failure))?;
            let page: Page = serde_json::from_slice(&body)
                .map_err(|error| invalid(format!("the list of tags: {error}")))?;
            tags.extend(page.tags.unwrap_or_default());
            match next {
                Some(next) => query = next,
                None => return Ok(tags),
            }
        }
        Err(invalid(format!("the list of tags has more than {PAGES_MAX} pages")))
    }
}

/// Returns the query of the next page in a `Link` header. The rest of its URL is not used, so that the credentials
/// cannot be directed to another server.
fn next_query(link: &str) -> Option<&str> {
    let (url, _) = link.split(',').find(|link| link.contains("next"))?.split_once('>')?;
    url.get(url.find('?')?..)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_query_of_the_next_page_is_followed() {
        for (link, expected) in [
            (r#"</v2/a/tags/list?last=b&n=2>; rel="next""#, Some("?last=b&n=2")),
            (r#"</a?last=a>; rel="previous", <https://other.example/a?last=c>; rel=next"#, Some("?last=c")),
            (r#"</v2/a/tags/list>; rel="next""#, None),
            ("", None),
        ] {
            assert_eq!(next_query(link), expected, "{link}");
        }
    }
}
