//! The formats of notifications.

/// The kind of receiver for which the requests to the webhook are written.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, strum::IntoStaticStr)]
#[strum(serialize_all = "lowercase")]
pub enum WebhookFormat {
    #[default]
    Json,
    Slack,
    Discord,
    Ntfy,
    Alertmanager,
}

impl WebhookFormat {
    pub const ALL: [Self; 5] = [Self::Json, Self::Slack, Self::Discord, Self::Ntfy, Self::Alertmanager];

    /// Returns the value of the setting.
    pub fn as_str(self) -> &'static str {
        self.into()
    }

    pub(super) fn parse(text: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|format| format.as_str() == text)
    }
}
