//! The labels of routes, a `NAME=VALUE` per line, in all formats. Conflicts between routes are symmetric.

#![no_main]

use std::collections::BTreeMap;

use route::LabelFormat;

libfuzzer_sys::fuzz_target!(|text: &str| {
    let pairs = text.lines().filter_map(|line| line.split_once('='));
    let mut labels: BTreeMap<_, _> = pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
    let _format = LabelFormat::detect(&labels);
    for format in [LabelFormat::Drover, LabelFormat::Traefik] {
        let Ok(routes) = format.parse(&labels, Some(8080)) else { continue };
        for (one, other) in routes.iter().zip(routes.iter().rev()) {
            assert_eq!(one.conflict_with(other).is_some(), other.conflict_with(one).is_some());
            assert!(!one.to_string().contains(char::is_control), "{one:?}");
        }
    }
    route::rename_certificate_secrets(&mut labels, |name| Some(format!("s_{name}")));
});
