//! The flags for routes, which edit labels.

use std::num::NonZeroU16;

use engine_json::Labels;
use label::ROUTE;
use route::split_urls;

use crate::{Result, refuse};

/// Adds URLs to the label `drover.route`.
pub(crate) fn add(labels: &mut Labels, urls: &[String]) {
    for url in urls {
        let value = labels.entry(ROUTE.name.to_owned()).or_default();
        if !split_urls(value).any(|present| is_same(present, url)) {
            *value = split_urls(value).chain([url.as_str()]).collect::<Vec<_>>().join(" ");
        }
    }
}

/// Removes and adds URLs of that label. If none remains, its options are removed too.
pub(crate) fn edit(labels: &mut Labels, removed: &[String], added: &[String]) -> Result<()> {
    for url in removed {
        let value = ROUTE.text_in(labels).unwrap_or_default();
        if !split_urls(value).any(|present| is_same(present, url)) {
            return refuse(format!("the label {} of the service has no route {url}", ROUTE.name));
        }
        let rest: Vec<&str> = split_urls(value).filter(|present| !is_same(present, url)).collect();
        labels.insert(ROUTE.name.to_owned(), rest.join(" "));
    }
    add(labels, added);
    if !removed.is_empty() && ROUTE.text_in(labels) == Some("") {
        labels.retain(|name, _| label::split_route(name).is_none_or(|(urls, _)| urls != ROUTE.name));
    }
    Ok(())
}

/// Sets the port of the containers for the URLs of that label.
pub(crate) fn set_port(labels: &mut Labels, port: Option<NonZeroU16>) {
    labels.extend(port.map(|port| (label::ROUTE_PORT.name.to_owned(), port.to_string())));
}

fn is_same(one: &str, other: &str) -> bool {
    one.trim_end_matches('/') == other.trim_end_matches('/')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_stay_until_the_last_url_is_removed() {
        let mut labels = Labels::from([("drover.route.port".to_owned(), "8080".to_owned())]);
        let urls = |text: &str| text.split_whitespace().map(str::to_owned).collect::<Vec<_>>();

        add(&mut labels, &urls("http://a http://b http://a/"));
        assert_eq!(labels[ROUTE.name], "http://a http://b");
        edit(&mut labels, &urls("http://a/ http://b"), &urls("http://c")).unwrap();
        assert_eq!((labels[ROUTE.name].as_str(), labels.len()), ("http://c", 2));
        assert!(edit(&mut labels, &urls("http://a"), &[]).is_err());
        edit(&mut labels, &urls("http://c"), &[]).unwrap();
        assert_eq!(labels, Labels::new());
    }
}
