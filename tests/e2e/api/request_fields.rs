//! Every field of every request type of the Engine API, with the cases in `tests/request_fields`.

use crate::support::{Lab, PYTHON, tests_dir};

#[test]
fn no_field_of_a_request_is_ignored_in_silence() {
    let lab = Lab::start_with("fields", 1, 1, &["--no-init"]);
    let program = tests_dir().join("request_fields/main.py");
    let hosts = ["m1", "w1"].map(|host| format!("{} {}", lab.socket(host).display(), lab.address(host)));

    let output = lab.sh("m1", &format!("{PYTHON} -B {} {}", program.display(), hosts.join(" ")));

    output.prints(&["requests of 21 types"]);
}
