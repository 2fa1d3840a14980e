//! Thousands of nodes in one process, for `cargo xtask bench scale`.
//!
//! To managers they are ordinary workers, each with its own certificate, dispatcher session and content session. They run
//! no containers, answer no calls from managers, and skip most of their assignments: as many complete agents would take
//! all of the machine.
//!
//! Each line on standard input is a command, which is answered with a line of JSON. The program ends with its input.
//!
//! | Command | Effect |
//! |---|---|
//! | `join NODES TOKEN MANAGER…` | starts the nodes, which use only these managers |
//! | `progress` | returns counters |
//! | `watch SERVICE_ID` | lets all nodes count the serving endpoints of a service that has none yet |
//! | `freeze` | stops every tenth node without closing its connections, and returns their host names |
//! | `assignments` | returns the nodes and endpoints known to the few nodes that decode everything |

mod description;
mod fleet;
mod frames;
mod node;
mod scan;
mod session;
mod tasks;

use anyhow::{Result, bail};
use serde_json::Value;

use fleet::Fleet;

fn main() -> Result<()> {
    let mut fleet = Fleet::new()?;
    for line in std::io::stdin().lines() {
        println!("{}", execute(&mut fleet, &line?)?);
    }
    Ok(())
}

fn execute(fleet: &mut Fleet, line: &str) -> Result<Value> {
    match line.split(' ').collect::<Vec<_>>()[..] {
        ["join", nodes, token, ref managers @ ..] if !managers.is_empty() => {
            fleet.join(nodes.parse()?, &token.parse()?, managers);
            Ok(Value::Null)
        }
        ["progress"] => Ok(fleet.progress()),
        ["watch", service] => {
            fleet.watch(service.parse()?);
            Ok(Value::Null)
        }
        ["freeze"] => Ok(fleet.freeze().into()),
        ["assignments"] => Ok(fleet.assignments()),
        _ => bail!("unknown command"),
    }
}
