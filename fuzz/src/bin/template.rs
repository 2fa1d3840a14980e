//! Templates: an expansion ends within its budget, and the default table has no control characters.

#![no_main]

use format::{Budget, Listing};
use serde_json::json;

const BYTES_MAX: usize = 1 << 20;

libfuzzer_sys::fuzz_target!(|text: &str| {
    let value = json!({
        "Name": "wéb", "N": 3, "Ratio": 0.5, "Yes": true, "Null": null, "List": ["a", 1, [], {"V": 2}],
        "Label": {"a.b": "x", "c": ""}
    });
    if let Ok(output) = format::expand(text, &value, &|_, _| None, &Budget::new(BYTES_MAX, 10_000)) {
        assert!(output.len() <= BYTES_MAX);
        // The budget of `--format` is much larger, and would make endless templates slow.
        let listing =
            Listing { columns: &[("Name", "NAME")], extra: &[("Label", "LABEL")], rows: vec![value] };
        let _either = listing.render(Some(&format!("table {text}")));
    }
    let listing = Listing { columns: &[("A", "A"), ("A", "B")], extra: &[], rows: vec![json!({"A": text})] };
    let table = listing.render(None).unwrap();
    assert_eq!(table.matches(char::is_control).collect::<String>(), "\n\n");
});
