use super::*;
use crate::syntax::yaml::{DollarEscaping, write};

fn read(text: &str) -> Result<Vec<Node>, String> {
    parse(&"f".into(), text, &Budget::default()).map_err(|problem| problem.to_string())
}

fn to_yaml(text: &str) -> String {
    write(&read(text).unwrap().remove(0), DollarEscaping::Unescaped)
}

#[test]
fn merge_keys_fill_in_missing_keys() {
    let text = "
x: &x { a: 1, b: 1 }
z: &z { b: 2, c: 2 }
one: { <<: *x, a: 3 }
two: { <<: [*x, *z], d: 4 }
";

    assert!(to_yaml(text).ends_with("one:\n  a: 3\n  b: 1\ntwo:\n  a: 1\n  b: 1\n  c: 2\n  d: 4\nx:\n  a: 1\n  b: 1\nz:\n  b: 2\n  c: 2\n"), "{}", to_yaml(text));
}

#[test]
fn alias_is_a_key_if_a_space_precedes_the_colon() {
    assert_eq!(to_yaml("a: &key b\n*key : c"), to_yaml("a: b\nb: c"));
}

#[test]
fn positions_match_the_source_text() {
    let nodes = read("a:\n  b: [1, two]\n").unwrap();
    let items = nodes[0].get("a").unwrap().get("b").unwrap().items();

    assert_eq!(items[1].at.to_string(), "f:2:10");
    assert_eq!(nodes[0].fields().unwrap()["a"].at.to_string(), "f:1:1");
}

#[test]
fn indentation_is_free_inside_brackets_and_quotes() {
    for (text, same) in [
        ("a:\n  b: [\n    \"x\"\n  ]\n  c: [\n  ]", "a: {b: [x], c: []}"),
        ("a:\r\n  b: [\r\n\"x\", z,\r\nw\r\n]\r\n  c: |\r\n    ]\r\n", "a: {b: [x, z, w], c: \"]\\n\"}"),
        ("a:\n  - b: {\n  c: [\n'd'\n]\n}", "a: [{b: {c: [d]}}]"),
        ("a:\n  b: \"x\\\"\nz\n\nw\"\n  c: 'it''s\nme'", "a: {b: \"x\\\" z\\nw\", c: it's me}"),
    ] {
        assert_eq!(read(text), read(same), "{text}");
    }
}

#[test]
fn repaired_lines_keep_their_columns() {
    let nodes = read("a:\n  b: [\n \"x\"]").unwrap();

    assert_eq!(nodes[0].get("a").unwrap().items_of("b")[0].at.to_string(), "f:3:2");
    assert!(read("a:\n  b: \"x\nc: \"z\"").unwrap_err().starts_with("f:2:6: "), "the opening quote is shown");
}

proptest::proptest! {
    #[test]
    fn any_indentation_of_a_flow_sequence_gives_the_same_value(widths in proptest::array::uniform4(0..8_usize)) {
        let [a, b, c, d] = widths.map(|width| " ".repeat(width));

        let text = format!("k:\n  l:\n    m: [\n{a}\"x\",\n{b}z, 'v\n{c}w'\n{d}]\n    o: p");

        proptest::prop_assert_eq!(read(&text), read("k: {l: {m: [x, z, v w], o: p}}"));
    }
}

#[test]
fn syntax_errors_include_their_position() {
    for (text, expected) in [
        ("a: 1\nb: 2\na: 3", "f:3:1: `a` is a duplicate key, which is already defined in line 1"),
        ("a: &a [*a]", "f:1:8: this alias refers to a value that contains it"),
        ("a: !no 1", "f:1:4: unknown tag `!no`: Compose knows `!reset` and `!override`"),
        ("<<: 1", "f:1:5: `<<` takes a mapping or a list of mappings, such as `<<: *default`"),
        ("a:\u{a0}1\nb: 2", "f:1:3: a no-break space (U+00A0) follows the colon: replace it with a space"),
        ("[a]: 1", "f:1:1: a key is a single value, not a list"),
    ] {
        assert_eq!(read(text).unwrap_err(), expected);
    }
    for text in ["a: */5 * * * *", "a: * * * * *", "a:\n  b: @daily"] {
        assert!(read(text).unwrap_err().ends_with("put it in quotes"), "{text}");
    }
    for text in ["a: [1", "a: *none", "a: \"b", "a:\n\t- b", "a: b: c", "- a\nb: 1"] {
        assert!(read(text).unwrap_err().starts_with("f:"), "{text}");
    }
}

#[test]
fn resource_exhausting_input_is_refused() {
    let mut laughs = String::from("a0: &a0 [lol, lol, lol, lol, lol, lol, lol, lol, lol]\n");
    for level in 1..20 {
        let aliases = vec![format!("*a{}", level - 1); 9].join(", ");
        laughs.push_str(&format!("a{level}: &a{level} [{aliases}]\n"));
    }

    for (text, expected) in [
        (laughs, "the project exceeds 32 MiB"),
        (format!("a: &a {}\nb: [{}]", "x".repeat(100_000), "*a, ".repeat(100_000)), "exceeds"),
        ("[".repeat(500_000), "recursion limit exceeded"),
        ("- ".repeat(400_000), "levels deep"),
        ("a: b\n".repeat(2_000_000), "a compose file may have 1 MiB"),
    ] {
        let error = read(&text).unwrap_err();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn tabs_indent_lines_in_brackets_only() {
    for list in [
        "[\n\tx,\n\tz\n\t]",
        "[\n\t\t\"x\",\n \t'z',\n]",
        "&é [\r\n\t# note\r\n\tx, z\r\n  ]",
        "[x,\n\tz,\n\t]",
    ] {
        let file = |list| format!("a:\n  b: {list}\n  c: |\n    all:\n    \tmake [\n    \t]\n");

        assert_eq!(to_yaml(&file(list)), to_yaml(&file("[x, z]")), "{list:?}");
    }
    assert_eq!(to_yaml("a:\n  b: {\n\tc: [\n\t1],\n\td: 2,\n\t}"), to_yaml("a: {b: {c: [1], d: 2}}"));
    let error = read("a:\n  b: [\n\tx]\n  c:\n\td: 1").unwrap_err();
    assert!(error.starts_with("f:5:") && error.contains("tab"), "{error}");
}
