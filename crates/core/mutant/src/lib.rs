//! Deliberate bugs, for mutation testing of the simulation.
//!
//! Code with a mutant asks [`is_active`] and then does the wrong thing. Without the feature `mutation-testing`, which only
//! tests enable, the answer is the constant `false`. The crate `simulation` lists the mutants and must detect each.

#[cfg(feature = "mutation-testing")]
thread_local! {
    static ACTIVE: std::cell::Cell<Option<&'static str>> = const { std::cell::Cell::new(None) };
}

/// Returns `true` if the mutant with this name is active in this thread.
#[cfg(feature = "mutation-testing")]
pub fn is_active(name: &str) -> bool {
    ACTIVE.get() == Some(name)
}

/// Returns `false`: this build has no mutants.
#[cfg(not(feature = "mutation-testing"))]
#[inline(always)]
pub const fn is_active(_name: &str) -> bool {
    false
}

/// Activates a mutant in this thread, instead of the previous one.
#[cfg(feature = "mutation-testing")]
pub fn activate(name: &'static str) {
    ACTIVE.set(Some(name));
}
