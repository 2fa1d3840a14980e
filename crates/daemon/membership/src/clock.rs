//! The wall clock of managers and agents.

pub fn now() -> model::Timestamp {
    engine_json::Time::now().into()
}
