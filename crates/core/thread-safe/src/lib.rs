//! Explicit `Send` and `Sync` for types that many futures hold, which shortens the build.
//!
//! rustc derives these traits from all fields, recursively. It caches the result only if no lifetime occurs in any of
//! them, and `dyn Trait` has one. So it repeats the proof for each future that holds such a type: for the crate `daemon`,
//! that was nine tenths of the compile time. An explicit implementation ends the recursion, and [`declare`] proves it once.

/// Implements `Send` and `Sync` for a struct. It compiles only if it names all fields, and each has both traits.
#[macro_export]
macro_rules! declare {
    ($name:ident { $($field:ident),+ $(,)? }) => {
        const _: fn(&$name) = |$name { $($field),+ }| {
            $($crate::require_send_and_sync($field);)+
        };
        // SAFETY: The pattern above is exhaustive, and each field is `Send`, so the compiler would derive this too.
        unsafe impl Send for $name {}
        // SAFETY: Likewise, each field is `Sync`.
        unsafe impl Sync for $name {}
    };
}

/// Compiles only for values that are `Send` and `Sync`.
pub fn require_send_and_sync<T: Send + Sync + ?Sized>(_value: &T) {}

#[cfg(test)]
mod tests {
    use std::io::Write;
    use std::process::{Command, Stdio};

    /// Compiles this crate with further items, and returns the errors.
    fn errors(items: &str) -> String {
        let output = tempfile::tempdir().unwrap();
        let mut rustc = Command::new("rustc");
        rustc.args(["-", "--edition=2024", "--crate-type=lib", "--emit=metadata", "-Awarnings", "--out-dir"]);
        let mut rustc =
            rustc.arg(output.path()).stdin(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        write!(rustc.stdin.take().unwrap(), "{}{items}", include_str!("lib.rs")).unwrap();
        String::from_utf8(rustc.wait_with_output().unwrap().stderr).unwrap()
    }

    #[test]
    fn only_a_complete_list_of_thread_safe_fields_compiles() {
        assert_eq!(errors("struct A { b: u8, c: String } declare!(A { b, c });"), "");
        for (items, error) in [
            ("struct A { b: u8, c: String } declare!(A { b });", "pattern"),
            ("struct A { b: std::cell::Cell<u8> } declare!(A { b });", "cannot be shared"),
            ("struct A { b: std::sync::MutexGuard<'static, u8> } declare!(A { b });", "cannot be sent"),
        ] {
            assert!(errors(items).contains(error), "{items}: {}", errors(items));
        }
    }
}
