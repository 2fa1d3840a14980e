//! Evaluation of a template's syntax tree.
//!
//! Parts of the input are borrowed, so that a lookup costs the same in a large value as in a small one. Everything that
//! is copied or created is deducted from the budget.

use std::borrow::Cow;

use serde_json::Value;

use super::function::{self, go_string, is_true};
use super::{Base, Budget, Error, Functions, MissingField, Node, Operand, Pipeline};

/// Evaluates a syntax tree.
pub(super) fn render(
    nodes: &[Node],
    root: &Value,
    missing: MissingField,
    functions: Functions<'_>,
    budget: &Budget,
) -> Result<String, Error> {
    let mut evaluator = Evaluator {
        out: String::new(),
        root: Cow::Borrowed(root),
        variables: Vec::new(),
        missing,
        functions,
        budget,
    };
    evaluator.nodes(nodes, root)?;
    Ok(evaluator.out)
}

struct Evaluator<'a> {
    out: String,
    /// The value of `$`.
    root: Cow<'a, Value>,
    /// The variables in scope, innermost last. A declaration of `$` has an empty name.
    variables: Vec<(String, Value)>,
    missing: MissingField,
    /// Custom functions, which take precedence over Go's.
    functions: Functions<'a>,
    budget: &'a Budget,
}

impl<'a> Evaluator<'a> {
    fn nodes(&mut self, nodes: &[Node], dot: &Value) -> Result<(), Error> {
        nodes.iter().try_for_each(|node| self.node(node, dot))
    }

    fn node(&mut self, node: &Node, dot: &Value) -> Result<(), Error> {
        self.budget.deduct_step()?;
        match node {
            Node::Text(text) => self.write(text),
            Node::Print(pipe) => {
                let value = self.pipe(pipe, dot)?;
                if pipe.variables.is_empty() { self.write(&go_string(&value)) } else { Ok(()) }
            }
            Node::If { pipe, then, otherwise } => self.scoped(|evaluator| {
                let is_true = is_true(&*evaluator.pipe(pipe, dot)?);
                evaluator.nodes(if is_true { then } else { otherwise }, dot)
            }),
            Node::With { pipe, then, otherwise } => self.scoped(|evaluator| {
                let value = evaluator.pipe(pipe, dot)?;
                if is_true(&value) { evaluator.nodes(then, &value) } else { evaluator.nodes(otherwise, dot) }
            }),
            Node::Range { pipe, body, otherwise } => {
                self.scoped(|evaluator| evaluator.range(pipe, body, otherwise, dot))
            }
        }
    }

    fn write(&mut self, text: &str) -> Result<(), Error> {
        self.budget.deduct_bytes(text.len())?;
        self.out.push_str(text);
        Ok(())
    }

    fn copy(&self, value: &Value) -> Result<Value, Error> {
        self.budget.deduct_value(value)?;
        Ok(value.clone())
    }

    fn scoped(&mut self, evaluate: impl FnOnce(&mut Self) -> Result<(), Error>) -> Result<(), Error> {
        let scope_start = self.variables.len();
        let result = evaluate(self);
        self.variables.truncate(scope_start);
        result
    }

    fn range(
        &mut self,
        pipe: &Pipeline,
        body: &[Node],
        otherwise: &[Node],
        dot: &Value,
    ) -> Result<(), Error> {
        let collection = self.commands(pipe, dot)?;
        match &*collection {
            Value::Array(items) if !items.is_empty() => {
                (0_usize..).zip(items).try_for_each(|(at, item)| self.iteration(pipe, body, at, item))
            }
            Value::Object(map) if !map.is_empty() => {
                map.iter().try_for_each(|(key, item)| self.iteration(pipe, body, key.as_str(), item))
            }
            Value::Array(_) | Value::Object(_) | Value::Null => self.nodes(otherwise, dot),
            other => Err(Error::new(format!("range can't iterate over {}", go_string(other)))),
        }
    }

    fn iteration(
        &mut self,
        pipe: &Pipeline,
        body: &[Node],
        key: impl Into<Value>,
        item: &Value,
    ) -> Result<(), Error> {
        self.budget.deduct_step()?;
        self.scoped(|evaluator| {
            match pipe.variables.as_slice() {
                [] => {}
                [name] => evaluator.declare(name, item)?,
                [first, second, ..] => {
                    evaluator.declare(first, &key.into())?;
                    evaluator.declare(second, item)?;
                }
            }
            evaluator.nodes(body, item)
        })
    }

    fn declare(&mut self, name: &str, value: &Value) -> Result<(), Error> {
        self.budget.deduct_bytes(name.len())?;
        let value = self.copy(value)?;
        self.variables.push((name.to_owned(), value));
        Ok(())
    }

    fn assign(&mut self, name: &str, value: &Value) -> Result<(), Error> {
        let value = self.copy(value)?;
        match self.position(name)? {
            Some(at) => self.variables[at].1 = value,
            None if name.is_empty() => self.root = Cow::Owned(value),
            None => return Err(undefined(name)),
        }
        Ok(())
    }

    /// Returns the position of the innermost variable with a name.
    fn position(&self, name: &str) -> Result<Option<usize>, Error> {
        let position = self.variables.iter().rposition(|(variable_name, _)| variable_name == name);
        let compared = self.variables.len() - position.unwrap_or(0);
        self.budget.deduct_bytes(compared.saturating_mul(name.len() + 1))?;
        Ok(position)
    }

    fn pipe<'v>(&mut self, pipe: &'v Pipeline, dot: &'v Value) -> Result<Cow<'v, Value>, Error>
    where
        'a: 'v,
    {
        let value = self.commands(pipe, dot)?;
        for name in &pipe.variables {
            if pipe.declares { self.declare(name, &value)? } else { self.assign(name, &value)? }
        }
        Ok(value)
    }

    fn commands<'v>(&mut self, pipe: &'v Pipeline, dot: &'v Value) -> Result<Cow<'v, Value>, Error>
    where
        'a: 'v,
    {
        let mut piped = None;
        for command in &pipe.commands {
            piped = Some(self.command(command, dot, piped)?);
        }
        Ok(piped.unwrap_or(Cow::Owned(Value::Null)))
    }

    fn command<'v>(
        &mut self,
        operands: &'v [Operand],
        dot: &'v Value,
        piped: Option<Cow<'v, Value>>,
    ) -> Result<Cow<'v, Value>, Error>
    where
        'a: 'v,
    {
        let Some((first, arguments)) = operands.split_first() else { return Ok(Cow::Owned(Value::Null)) };
        let Base::Function(name) = &first.base else {
            let value = self.operand(first, dot)?;
            return match (arguments, piped, first.fields.last()) {
                ([], None, _) => Ok(value),
                ([argument], None, Some(method)) => {
                    let argument = self.operand(argument, dot)?;
                    self.call_method(&value, method, &argument).map(Cow::Owned)
                }
                _ => Err(not_a_function()),
            };
        };
        let mut values = Vec::new();
        for argument in arguments {
            values.push(self.operand(argument, dot)?);
        }
        values.extend(piped);
        let result = self.call(name, &values.iter().map(|value| &**value).collect::<Vec<_>>())?;
        self.fields(Cow::Owned(result), &first.fields)
    }

    /// Calls a method with an argument, such as `.Label "key"`: a lookup in a map, or a custom function.
    fn call_method(&self, value: &Value, name: &str, argument: &Value) -> Result<Value, Error> {
        self.budget.deduct_value(argument)?;
        if let Value::Object(map) = value {
            return map.get(&go_string(argument)).map_or(Ok("".into()), |value| self.copy(value));
        }
        let result = (self.functions)(name, &[argument]).ok_or_else(not_a_function)??;
        self.budget.deduct_value(&result)?;
        Ok(result)
    }

    fn call(&self, name: &str, arguments: &[&Value]) -> Result<Value, Error> {
        self.budget.deduct_step()?;
        // These two do not read the whole of their first argument.
        let unread = usize::from(matches!(name, "index" | "len"));
        arguments.iter().skip(unread).try_for_each(|argument| self.budget.deduct_value(argument))?;
        let result = match (self.functions)(name, arguments) {
            Some(result) => result?,
            None => function::call(name, arguments, self.budget)?,
        };
        self.budget.deduct_value(&result)?;
        Ok(result)
    }

    fn operand<'v>(&mut self, operand: &'v Operand, dot: &'v Value) -> Result<Cow<'v, Value>, Error>
    where
        'a: 'v,
    {
        self.budget.deduct_step()?;
        let base = match &operand.base {
            Base::Dot => Cow::Borrowed(dot),
            Base::Constant(value) => Cow::Borrowed(value),
            Base::Variable(name) => match self.position(name)? {
                Some(at) => {
                    return self.copy(self.field(&self.variables[at].1, &operand.fields)?).map(Cow::Owned);
                }
                None if name.is_empty() => match &self.root {
                    Cow::Borrowed(root) => Cow::Borrowed(*root),
                    Cow::Owned(root) => Cow::Owned(self.copy(root)?),
                },
                None => return Err(undefined(name)),
            },
            Base::Function(name) => Cow::Owned(self.call(name, &[])?),
            Base::Group(pipe) => self.pipe(pipe, dot)?,
        };
        self.fields(base, &operand.fields)
    }

    fn fields<'v>(&self, value: Cow<'v, Value>, fields: &[String]) -> Result<Cow<'v, Value>, Error> {
        match value {
            Cow::Borrowed(value) => self.field(value, fields).map(Cow::Borrowed),
            Cow::Owned(value) if fields.is_empty() => Ok(Cow::Owned(value)),
            Cow::Owned(value) => self.copy(self.field(&value, fields)?).map(Cow::Owned),
        }
    }

    /// Returns the part of a value at a path of fields.
    fn field<'v>(&self, mut value: &'v Value, path: &[String]) -> Result<&'v Value, Error> {
        for field in path {
            self.budget.deduct_bytes(field.len())?;
            value = match (value.get(field), value, self.missing) {
                (Some(part), _, _) => part,
                (None, Value::Object(_) | Value::Null, MissingField::Empty) => &Value::Null,
                (None, _, _) => return Err(Error::new(format!("can't evaluate field {field}"))),
            };
        }
        Ok(value)
    }
}

fn not_a_function() -> Error {
    Error::new("can't give argument to non-function")
}

fn undefined(name: &str) -> Error {
    Error::new(format!("undefined variable \"${name}\""))
}
