//! Silences of problems. Their ids contain slashes, and are thus parameters of the query.

use control::{Control, Rotation};
use model::{Cluster, ServiceSpec, Silence};
use problem::{Kind, Problem, Severity, SilenceEntry, milliseconds};

use super::cluster_settings::{modify, read};
use super::route_table::Routes;
use crate::audit_details::Details;
use crate::permission::{Content, Permission};
use crate::request::{App, Query, RouteResult};
use crate::{ApiError, respond};

const DURATION_MS: std::ops::RangeInclusive<i64> = 1000..=365 * 86_400_000;

pub(super) fn routes() -> Routes {
    Routes::default()
        .get(Permission::Read(Content::Public), "/drover/problems/silences", list)
        .post(Permission::Administer, "/drover/problems/silences", create)
        .delete(Permission::Administer, "/drover/problems/silences", remove)
}

/// Returns a warning for each kind in the label of a service that silences nothing.
pub(super) fn label_warnings(spec: &ServiceSpec) -> Vec<String> {
    let warning = |pattern: &String| {
        let kind = Silence::split_severity(pattern).0.split('/').next()?;
        let problem = Problem { kind: kind.to_owned(), ..Problem::default() };
        let reason = match Kind::parse(kind) {
            None => "is no kind of problem: `drover why --format '{{.Kind}}'` shows those of the open ones",
            Some(_) if problem.can_be_silenced() => return None,
            Some(_) => "cannot be silenced: follow its remedy in `drover why`",
        };
        Some(format!("{kind:.64} in the label {} of {} {reason}", label::SILENCE.name, spec.name))
    };
    spec.labels.extensions().silenced.iter().filter_map(warning).collect()
}

async fn list(app: App) -> RouteResult {
    let control = app.control()?;
    let silences = unexpired(&control, &read(&control).await?);
    let list = app.backend.problems().list();
    let entry = |silence: Silence| {
        let object = list.all().find(|it| it.id == silence.id).map(|it| it.object.to_string());
        SilenceEntry { object: object.unwrap_or_default(), ..SilenceEntry::from(silence) }
    };
    Ok(respond::ok(&silences.into_iter().map(entry).collect::<Vec<_>>()))
}

async fn create(app: App, query: Query) -> RouteResult {
    let (control, id) = (app.control()?, query.text("id"));
    let duration = format::duration::parse_with_days(query.text("for")).ok().map(|it| it / 1_000_000);
    let duration = duration.filter(|it| DURATION_MS.contains(it)).ok_or_else(|| {
        ApiError::bad_request("invalid duration of a silence: use 1s to 365d, such as 2h or 7d")
    })?;
    let list = app.backend.problems().list();
    let problem = find(&list, id).ok_or_else(|| {
        ApiError::not_found(format!("no such problem: {id}; `drover why` shows the ids of the open ones"))
    })?;
    let id = problem.id.as_str();
    let covers_critical = match query.text("severity") {
        "" => problem.severity == Severity::Critical,
        "warning" => false,
        "critical" => true,
        _ => return Err(ApiError::bad_request("invalid severity of a silence: use warning or critical")),
    };
    if !problem.can_be_silenced() {
        return Err(ApiError::bad_request(format!(
            "{id} cannot be silenced: follow its remedy in `drover why`"
        )));
    }
    let until = milliseconds(control.proposer().now()) + duration;
    let silence =
        Silence { id: id.to_owned(), until, covers_critical, comment: query.text("comment").to_owned() };
    replace(&control, id, Some(&silence)).await?;
    let details = Details(format!("ID={id:?}, For={}s, Comment={:?}", duration / 1000, silence.comment));
    let mut response =
        respond::ok(&SilenceEntry { object: problem.object.to_string(), ..SilenceEntry::from(silence) });
    response.extensions_mut().insert(details);
    Ok(response)
}

async fn remove(app: App, query: Query) -> RouteResult {
    let list = app.backend.problems().list();
    let id = find(&list, query.text("id")).map_or(query.text("id"), |it| it.id.as_str());
    replace(&app.control()?, id, None).await?;
    let mut response = respond::empty();
    response.extensions_mut().insert(Details(format!("ID={id:?}")));
    Ok(response)
}

/// Finds an open problem by its id, in which an unambiguous name may stand for the id of the object.
fn find<'a>(list: &'a problem::ProblemList, id: &str) -> Option<&'a Problem> {
    let mut named = list.all().filter(|it| it.id.replacen(&it.object.id, &it.object.name, 1) == id);
    list.all().find(|it| it.id == id).or(named.next().filter(|_| named.next().is_none()))
}

fn unexpired(control: &Control, cluster: &Cluster) -> Vec<Silence> {
    let now = milliseconds(control.proposer().now());
    cluster.spec.labels.extensions().silences.iter().filter(|it| now < it.until).cloned().collect()
}

/// Sets or removes the silence of a problem, and removes the expired ones.
async fn replace(control: &Control, id: &str, next: Option<&Silence>) -> Result<(), ApiError> {
    modify(control, None, |_, cluster| {
        let (mut spec, mut silences) = (cluster.spec.clone(), unexpired(control, cluster));
        if next.is_none() && !silences.iter().any(|it| it.id == id) {
            return Err(ApiError::not_found(format!(
                "no such silence: {id}; `drover why silence ls` lists them"
            )));
        }
        silences.retain(|it| it.id != id);
        silences.extend(next.cloned());
        if silences.is_empty() {
            spec.labels.edit(|labels| labels.remove(label::SILENCES.name));
        } else {
            spec.labels.insert(label::SILENCES.name.to_owned(), Silence::join(&silences)?);
        }
        Ok((spec, Rotation::default()))
    })
    .await
}
