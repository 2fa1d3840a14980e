//! Routes that set, remove and take over the target of backups.

use backup::Passphrase;
use backup_schedule::Step;
use engine_json::{
    self as json, BackupTargetSummary, BackupTargetUpdate, OperationProgress, PassphraseChange,
};
use model::{BackupSecret, BackupTarget, S3Credentials, S3Options, TargetLocation};
use store::View;

use super::route_table::Routes;
use super::swarm::run_to_completion;
use crate::api_http::operation::{self, OnDisconnect};
use crate::audit_details::Details;
use crate::permission::Permission;
use crate::request::{App, Json, Query, RouteResult};
use crate::{ApiError, Status, respond};

pub(super) fn routes() -> Routes {
    Routes::default()
        .post(Permission::Administer, "/drover/backups/target", set)
        .delete(Permission::Administer, "/drover/backups/target", remove)
        .post(Permission::Administer, "/drover/backups/passphrase", change_passphrase)
        .post(Permission::Administer, "/drover/backups/resume", resume)
}

async fn set(app: App, Json(update): Json<BackupTargetUpdate>) -> RouteResult {
    let (control, backups) = (app.control()?, app.backend.backups()?);
    let view = current_view(&app).await?;
    // A target that is claimed and not stored would belong to no cluster.
    if view.awaits_migration() {
        return Err(ApiError::new(
            Status::Unavailable,
            "the cluster awaits its migration: see `drover info`",
        ));
    }
    let target = updated(view.backup_target(), update)?;
    run_to_completion(async move {
        let target = backups.prepare(target, &view).await.map_err(|error| {
            ApiError::bad_request(format!("the target was not set: {}", format::error_chain(&error)))
        })?;
        control.set_backup_target(target).await.map_err(ApiError::without_prefix)?;
        // The target may have been emptied. `backup ls` and `why` report that.
        if let Err(error) = backups.reconcile(&control).await {
            tracing::warn!(error = format::error_chain(&error), "the check of the backup target has failed");
        }
        Ok(())
    })
    .await?;
    let stored = BackupTargetSummary::from(configured(&current_view(&app).await?)?);
    let BackupTargetSummary { location, endpoint, schedule, keep, .. } = &stored;
    let details =
        format!("Location={location:?}, Endpoint={endpoint:?}, Schedule={schedule:?}, Keep={keep:?}");
    let mut response = respond::ok(&stored);
    response.extensions_mut().insert(Details(details));
    Ok(response)
}

async fn change_passphrase(app: App, Json(change): Json<PassphraseChange>) -> RouteResult {
    let (control, backups) = (app.control()?, app.backend.backups()?);
    let passphrase = Passphrase::parse(change.passphrase.as_bytes()).map_err(invalid)?;
    Ok(operation::respond(OnDisconnect::Continue, move |reporter| async move {
        let report = |step: Step| reporter.report(OperationProgress::new(step.subject, step.action));
        Ok(backups.change_passphrase(&control, passphrase.as_str(), &report).await?)
    }))
}

async fn remove(app: App) -> RouteResult {
    app.control()?.remove_backup_target().await.map_err(ApiError::without_prefix)?;
    Ok(respond::no_content())
}

async fn resume(app: App, query: Query) -> RouteResult {
    let (control, backups) = (app.control()?, app.backend.backups()?);
    let view = current_view(&app).await?;
    if let Some(target) = view.backup_target().filter(|_| !query.flag("force")) {
        backups.check_abandoned(target, &view).await?;
    }
    let warnings = [control::unrestored_volumes(&view), control::suspended_dns_names(&view)].concat();
    run_to_completion(async move {
        let owner = match view.backup_target() {
            Some(target) => Some(backups.take_over(target, &view).await?),
            None => None,
        };
        control.resume_backups(owner).await.map_err(ApiError::without_prefix)
    })
    .await?;
    Ok(respond::ok(&serde_json::json!({"Warnings": warnings})))
}

/// Returns the target of a request. It keeps the current policy, so that new credentials do not shorten the retention.
/// A request without a target changes only the policy.
fn updated(current: Option<&BackupTarget>, update: BackupTargetUpdate) -> Result<BackupTarget, ApiError> {
    let BackupTargetUpdate { target, schedule, keep } = update;
    let mut target = match current {
        Some(current) if target == json::BackupTarget::default() => current.clone(),
        _ => to_model(target)?,
    };
    if let Some(current) = current {
        (target.schedule, target.keep) = (current.schedule.clone(), current.keep);
    }
    if !schedule.is_empty() {
        target.schedule = schedule.parse().map_err(invalid)?;
    }
    if !keep.is_empty() {
        target.keep = keep.parse().map_err(invalid)?;
    }
    Ok(target)
}

/// Validates a target, and gives it the default policy.
pub(crate) fn to_model(target: json::BackupTarget) -> Result<BackupTarget, ApiError> {
    let json::BackupTarget {
        location,
        endpoint,
        region,
        access_key_id,
        secret_access_key,
        ca_certificate,
        passphrase,
    } = target;
    let given = |text: String| Some(text).filter(|text| !text.is_empty());
    let has_credentials = !access_key_id.is_empty() || !secret_access_key.is_empty();
    let credentials = S3Credentials { access_key_id, secret_access_key: BackupSecret(secret_access_key) };
    let options = S3Options {
        endpoint: given(endpoint),
        region: given(region),
        credentials: has_credentials.then_some(credentials),
        ca_pem: given(ca_certificate),
    };
    let location = TargetLocation::parse(&location, options).map_err(invalid)?;
    let passphrase = Passphrase::parse(passphrase.as_bytes()).map_err(invalid)?;
    let target = BackupTarget::new(location, BackupSecret(passphrase.as_str().to_owned()));
    target.validate().map_err(invalid)?;
    Ok(target)
}

pub(super) async fn current_view(app: &App) -> Result<View, ApiError> {
    app.control()?.linearizable_view().await.map_err(ApiError::without_prefix)
}

/// Returns the target of the cluster, or an error that says how to set one.
pub(super) fn configured(view: &View) -> Result<&BackupTarget, ApiError> {
    view.backup_target()
        .ok_or_else(|| ApiError::new(Status::Conflict, backup_schedule::Error::NoTarget.to_string()))
}

fn invalid(error: impl std::fmt::Display) -> ApiError {
    ApiError::bad_request(error.to_string())
}

impl From<backup_schedule::Error> for ApiError {
    fn from(error: backup_schedule::Error) -> Self {
        if let backup_schedule::Error::Control(error) = error {
            return Self::without_prefix(error);
        }
        if matches!(error, backup_schedule::Error::TargetInUse(_)) {
            return Self::new(Status::Conflict, error.to_string());
        }
        Self::internal(format::error_chain(&error))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn update(schedule: &str, keep: &str) -> BackupTargetUpdate {
        let target = br#"{"Location": "s3://bucket/prod", "AccessKeyID": "hunter2", "SecretAccessKey": "hunter2", "Passphrase": "hunter2 hunter2"}"#;
        BackupTargetUpdate {
            target: json::decode(target).unwrap(),
            schedule: schedule.into(),
            keep: keep.into(),
        }
    }

    #[test]
    fn omitted_policy_stays() {
        let current = updated(None, update("0 * * * *", "90d")).unwrap();

        assert_eq!(updated(Some(&current), update("", "")).unwrap(), current);
        assert_eq!(updated(Some(&current), update("", "7d")).unwrap().keep.daily, 7);
        assert_eq!(updated(Some(&current), update("often", "")).unwrap_err().status, Status::BadRequest);
    }

    #[test]
    fn summary_has_no_secret() {
        let summary = BackupTargetSummary::from(&updated(None, update("", "")).unwrap());

        assert_eq!(
            serde_json::to_string(&summary).unwrap(),
            r#"{"Location":"s3://bucket/prod","Endpoint":"","Region":"","Schedule":"@daily","Keep":"3 24h 14d 8w","ReadOnly":false,"Restored":false}"#
        );
    }
}
