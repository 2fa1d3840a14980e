//! Go templates over JSON values, as far as `--format` and the placeholders of services need them.
//!
//! Supported are actions, pipelines, variables, `if`, `with`, `range`, comments and trim markers, the built-in
//! functions, and those of the docker CLI. Maps are iterated in the order of their keys, so that output is
//! deterministic.
//!
//! No library is used, because `gtmpl` iterates over maps in random order and mishandles the `else` of `range`.

mod budget;
mod evaluate;
mod function;
mod lexer;
mod parser;

use serde_json::Value;

pub use budget::Budget;
pub(crate) use budget::size_bytes;
pub(crate) use function::go_string;

/// The maximum length of the reason of an error, which may quote a value.
const REASON_CHARACTERS_MAX: usize = 300;

/// A parsed template.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Template {
    nodes: Vec<Node>,
    missing: MissingField,
}

/// The treatment of fields that do not exist.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum MissingField {
    /// An error in the template.
    Error,
    /// An empty value, because the API omits empty fields (`omitempty`).
    Empty,
}

/// An error in parsing or evaluating a template.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// A mistake in the template.
    #[error("template parsing error: {0}")]
    Invalid(String),
    /// The limit of bytes of the [`Budget`] is exceeded.
    #[error("templates process more than {}; use shorter values or fewer loops", crate::size::binary(*.0 as i64))]
    TooManyBytes(usize),
    /// The limit of steps of the [`Budget`] is exceeded.
    #[error("templates take more than {0} steps; use fewer actions or loops")]
    TooManySteps(usize),
}

impl Error {
    fn new(reason: impl AsRef<str>) -> Self {
        Self::Invalid(crate::ellipsize(reason.as_ref(), REASON_CHARACTERS_MAX))
    }
}

/// Custom functions; `None` stands for an unknown name. Arguments and results are deducted from the budget; a function
/// whose result can be many times larger than its arguments deducts that size before it allocates it.
pub type Functions<'a> = &'a dyn Fn(&str, &[&Value]) -> Option<Result<Value, Error>>;

/// Expands the placeholders in a text. A field that does not exist is an error.
pub fn expand(text: &str, value: &Value, functions: Functions<'_>, budget: &Budget) -> Result<String, Error> {
    Template::parse(text, MissingField::Error, budget)?.render_with(value, functions, budget)
}

impl Template {
    /// Parses a template.
    pub(crate) fn parse(text: &str, missing: MissingField, budget: &Budget) -> Result<Self, Error> {
        budget.deduct_bytes(text.len())?;
        Ok(Self { nodes: parser::parse(lexer::lex(text, budget)?)?, missing })
    }

    /// Evaluates the template for a value.
    pub(crate) fn render(&self, value: &Value, budget: &Budget) -> Result<String, Error> {
        self.render_with(value, &|_, _| None, budget)
    }

    /// Evaluates the template for a value, with custom functions.
    pub(crate) fn render_with(
        &self,
        value: &Value,
        functions: Functions<'_>,
        budget: &Budget,
    ) -> Result<String, Error> {
        evaluate::render(&self.nodes, value, self.missing, functions, budget)
    }
}

/// A node of the syntax tree.
#[derive(Debug, Clone, PartialEq)]
enum Node {
    Text(String),
    Print(Pipeline),
    If { pipe: Pipeline, then: Vec<Node>, otherwise: Vec<Node> },
    With { pipe: Pipeline, then: Vec<Node>, otherwise: Vec<Node> },
    Range { pipe: Pipeline, body: Vec<Node>, otherwise: Vec<Node> },
}

/// A pipeline: each command gets the result of the previous one as its last argument.
#[derive(Debug, Clone, PartialEq)]
struct Pipeline {
    variables: Vec<String>,
    /// `true` for `:=`, which declares the variables, and `false` for `=`.
    declares: bool,
    commands: Vec<Vec<Operand>>,
}

/// An operand of a command.
#[derive(Debug, Clone, PartialEq)]
struct Operand {
    base: Base,
    fields: Vec<String>,
}

#[derive(Debug, Clone, PartialEq)]
enum Base {
    Dot,
    Constant(Value),
    Variable(String),
    Function(String),
    Group(Box<Pipeline>),
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn render(text: &str) -> Result<String, Error> {
        let value = json!({
            "Name": "web", "N": 3, "Ratio": 0.5, "Yes": true, "No": false, "List": ["a", "b"], "None": [],
            "Map": {"b": "2", "a": "1", "x.y": "dotted"}, "Deep": {"List": [{"V": 1}, {"V": 2}]}, "Null": null,
            "Text": "a<b>", "Error": ""
        });
        crate::object(&value, text)
    }

    #[test]
    fn template_output_matches_go() {
        for (text, expected) in [
            ("plain", "plain"),
            ("{{.Name}}", "web"),
            ("{{ .Name }}-{{.N}}-{{.Ratio}}-{{.Yes}}", "web-3-0.5-true"),
            ("{{.Nope}}|{{.Null}}|{{.Map.nope}}", "<no value>|<no value>|<no value>"),
            ("{{.List}} {{.Map}} {{.None}}", "[a b] map[a:1 b:2 x.y:dotted] []"),
            ("{{json .Map}} {{json .Text}}", r#"{"a":"1","b":"2","x.y":"dotted"} "a\u003cb\u003e""#),
            ("{{index .Map \"x.y\"}} {{index .List 1}} {{index .Deep.List 1 \"V\"}}", "dotted b 2"),
            ("{{range .List}}<{{.}}>{{end}}", "<a><b>"),
            ("{{range $i, $v := .List}}{{$i}}={{$v}} {{end}}", "0=a 1=b "),
            ("{{range $k, $v := .Map}}{{$k}}:{{$v}};{{end}}", "a:1;b:2;x.y:dotted;"),
            ("{{range .None}}x{{else}}empty{{end}}", "empty"),
            ("{{range .Deep.List}}{{.V}}{{$.Name}}{{end}}", "1web2web"),
            ("{{if .Yes}}y{{else}}n{{end}}{{if .No}}y{{else}}n{{end}}", "yn"),
            ("{{if .No}}a{{else if eq .N 3}}b{{else}}c{{end}}", "b"),
            ("{{if and .Yes (not .No) (gt .N 2)}}ok{{end}}", "ok"),
            ("{{with .Map}}{{.a}}{{end}}{{with .Error}}x{{else}}none{{end}}", "1none"),
            ("{{with $x := .Name}}{{$x}}{{end}}", "web"),
            ("{{$x := .Name}}{{$x | upper}}{{$x = \"z\"}}{{$x}}", "WEBz"),
            ("{{upper .Name}} {{.Name | title}} {{lower \"ABC\"}}", "WEB Web abc"),
            ("{{join .List \", \"}} {{split \"a:b\" \":\"}} {{truncate .Name 2}}", "a, b [a b] we"),
            ("{{pad .Name 2 1}}|", "  web |"),
            ("{{println .Name}}{{print 1 2 \"x\"}}", "web\n1 2x"),
            (
                "{{printf \"%s=%d %v %q %5s|%-5s| %.2f %%\" .Name .N .List .Name .Name .Name .Ratio}}",
                "web=3 [a b] \"web\"   web|web  | 0.50 %",
            ),
            ("{{len .List}} {{len .Map}} {{len .Name}}", "2 3 3"),
            ("a {{- .Name -}} b{{/* no */}}", "awebb"),
            ("{{(index .Deep.List 0).V}}", "1"),
            ("{{or .Error .Name}} {{and .Name .Error}}|", "web |"),
            (
                "{{ne .Name \"x\"}} {{lt 1 2}} {{le 2 2}} {{ge 1 2}} {{eq .Name \"a\" \"web\"}}",
                "true true true false true",
            ),
            ("{{`raw \\n`}}{{\"\\t\"}}{{'a'}}", "raw \\n\t97"),
            ("{{slice .Name 1}} {{slice .List 0 1}}", "eb [a]"),
            ("{{if .Yes}}{{$ = .Map}}{{end}}{{$.a}} {{(index .Deep \"List\" 1).V}}", "1 2"),
        ] {
            assert_eq!(render(text).as_deref(), Ok(expected), "{text}");
        }
    }

    #[test]
    fn printf_pads_up_to_a_limit() {
        assert_eq!(render("{{printf \"%99999s\" .Name | len}}").as_deref(), Ok("65535"));
        assert_eq!(render("{{printf \"%.99999f\" .Ratio | len}}").as_deref(), Ok("65537"));
    }

    #[test]
    fn deep_nesting_is_an_error() {
        let nested = |count: usize| {
            [
                format!("{{{{{}1{}}}}}", "(".repeat(count), ")".repeat(count)),
                "{{if .Yes}}".repeat(count) + "1" + &"{{end}}".repeat(count),
                "{{if .No}}".to_owned() + &"{{else if .No}}".repeat(count - 1) + "{{else}}1{{end}}",
            ]
        };

        for text in nested(100) {
            assert_eq!(render(&text).as_deref(), Ok("1"));
        }
        for text in nested(100_000) {
            let error = render(&text).unwrap_err().to_string();
            assert!(error.ends_with("more than 100 nested blocks or parentheses"), "{error}");
        }
    }

    #[test]
    fn template_errors_are_reported() {
        for (text, expected_error) in [
            ("{{.Name", "unclosed action"),
            ("{{if .Yes}}", "unexpected EOF"),
            ("{{end}}", "unexpected {{end}}"),
            ("{{nope .}}", "function \"nope\" not defined"),
            ("{{$x}}", "undefined variable"),
            ("{{.Name.Deep}}", "can't evaluate field Deep"),
            ("{{index .List 9}}", "out of range"),
            ("{{len .N}}", "len of"),
            ("{{}}", "missing value"),
            ("{{\"a}}", "unterminated"),
            ("{{range .Name}}{{end}}", "range can't iterate"),
            ("{{truncate .Name}}", "truncate"),
        ] {
            let error = render(text).unwrap_err().to_string();

            assert!(error.contains(expected_error), "{text}: {error}");
        }
        let strict = expand("{{.Nope}}", &json!({}), &|_, _| None, &Budget::new(1000, 1000));
        assert!(strict.unwrap_err().to_string().contains("can't evaluate field Nope"));
    }
}
