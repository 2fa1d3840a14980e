//! The authorization of requests of users and of the read-only socket. It resolves the object of a request, and leaves
//! the decision to the crate `authorization`. Changes of the cluster state are authorized where they are proposed.

use authorization::{Operation, Principal, authorize};
use axum::body::Body;
use axum::extract::Request;
use axum::response::Response;
use engine_json::container::{ExecBody, ExecInspect};
use engine_json::container_id;
use http::Method;
use http_body_util::BodyExt;
use model::{User, UserRole};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use store::View;

use super::{Api, restricted_reads};
use crate::forward::{find_task, set_path};
use crate::permission::{Content, Permission};
use crate::request::{Query, read_json_body};
use crate::routes::MatchedRoute;
use crate::{ApiError, Status};

/// The arguments of `ps` that print no environment variables.
const PS_ARGUMENTS: [&str; 6] = ["", "-ef", "aux", "-aux", "auxww", "waux"];
const PRIVILEGED_PROCESS: Operation<'_> = Operation::Administer("starts a privileged process");

/// Refuses the requests of the read-only socket that could change something, or that need another role than `view`.
pub(super) fn check_read_only(request: &Request, route: Option<&MatchedRoute<'_>>) -> Result<(), ApiError> {
    check_container_name(request, route)?;
    let (method, path) = (request.method(), request.uri().path());
    match route.map(|route| route.permission) {
        Some(Permission::Read(content)) if matches!(*method, Method::GET | Method::HEAD) => {
            check_read(request, content)
        }
        _ => Err(forbidden(format!("{method} {path} is not allowed: this socket is for reading only"))),
    }
}

/// Answers the inspection of a container whose name has a `/`. `docker inspect` tries images only after a 404.
fn check_container_name(request: &Request, route: Option<&MatchedRoute<'_>>) -> Result<(), ApiError> {
    let name = request.uri().path().strip_prefix("/containers/").and_then(|rest| rest.strip_suffix("/json"));
    match name.filter(|_| route.is_none() && *request.method() == Method::GET) {
        Some(name) => Err(ApiError::not_found(format!("No such container: {name}"))),
        None => Ok(()),
    }
}

impl Api {
    /// Returns the state of the cluster and the user in it. The read needs a quorum, since a manager that is cut off does
    /// not know who has been removed.
    pub(super) async fn authenticate(
        &self,
        principal: &Principal,
        route: Option<&MatchedRoute<'_>>,
    ) -> Result<(View, User), ApiError> {
        let control = self.backend.control().ok_or(authorization::Denied::UnknownUser)?;
        // Clients begin with two attempts of this request, and report no error of it.
        let is_ping = route.is_some_and(|route| route.pattern == "/_ping");
        let view = if is_ping { Ok(control.view()) } else { control.linearizable_view().await };
        let view = view.map_err(|error| {
            let message =
                format!("the user cannot be verified, use the socket of a manager instead: {error}");
            ApiError::new(Status::Unavailable, message)
        })?;
        let user = principal.find(&view)?.clone();
        if !user.accepts_certificate(&principal.certificate_digest, control.proposer().now()) {
            return Err(authorization::Denied::ReplacedCertificate.into());
        }
        Ok((view, user))
    }

    /// Answers a request for the problems once the quorum is lost. The user cannot be verified then, and learns nothing else.
    pub(super) async fn explain_lost_quorum(
        &self,
        principal: &Principal,
        route: Option<&MatchedRoute<'_>>,
    ) -> Option<Response> {
        route.filter(|route| route.pattern == "/drover/problems")?;
        let list = self.backend.problems().wait_for_lost_quorum().await;
        principal.find(&self.backend.control()?.view()).ok()?;
        Some(crate::respond::ok(&list.only_quorum()))
    }

    /// Returns a request that the user may send. It then has the complete id of its container, since a name or the start
    /// of an id could stand for another one on this host.
    pub(super) async fn authorize(
        &self,
        view: &View,
        user: &User,
        route: Option<&MatchedRoute<'_>>,
        request: Request,
    ) -> Result<Request, ApiError> {
        if user.role != UserRole::Admin {
            check_container_name(&request, route)?;
        }
        let required = route.map_or(UserRole::Admin, |route| route.permission.role());
        if required > user.role {
            let (method, path) = (request.method(), request.uri().path());
            let (own, required) = (user.role.as_str(), required.as_str());
            return Err(forbidden(format!(
                "{method} {path} needs the role {required}, and the user has the role {own}"
            )));
        }
        let Some(route) = route.filter(|_| user.role != UserRole::Admin) else { return Ok(request) };
        match route.permission {
            Permission::Read(content) => {
                check_read(&request, content)?;
                restricted_reads::authorize(view, user, route, request)
            }
            Permission::Validate
            | Permission::ReadVariables
            | Permission::Write
            | Permission::Renew
            | Permission::ConnectBuilder => Ok(request),
            Permission::Build => {
                crate::routes::image::authorize_tags(user, route, request.uri())?;
                Ok(request)
            }
            Permission::AccessTask | Permission::QueryTask => with_container_id(view, user, route, request),
            Permission::CreateExec => {
                let (parts, body) = with_container_id(view, user, route, request)?.into_parts();
                let body = read_json_body(body).await?;
                check_exec(view, user, &engine_json::decode(&body)?)?;
                Ok(Request::from_parts(parts, Body::from(body)))
            }
            Permission::AccessExec => {
                let exec = self.inspect_exec(object_name(route)).await?;
                check_container(view, user, &exec.container_id)?;
                if exec.process_config.privileged == Some(true) {
                    authorize(view, user, PRIVILEGED_PROCESS)?;
                }
                Ok(request)
            }
            Permission::Administer | Permission::Inspect => {
                Ok(authorize(view, user, Operation::Administer("needs the role admin")).map(|()| request)?)
            }
        }
    }

    /// Returns a process, on whichever node it was created.
    async fn inspect_exec(&self, id: &str) -> Result<ExecInspect, ApiError> {
        let mut request = Request::new(Body::empty());
        set_path(&mut request, &format!("/exec/{}/json", utf8_percent_encode(id, NON_ALPHANUMERIC)))?;
        let response = self.forward_or_route(request).await;
        let status = response.status();
        let body =
            response.into_body().collect().await.map_err(|error| ApiError::internal(error.to_string()))?;
        match status.as_u16() {
            200 => Ok(engine_json::decode(&body.to_bytes())?),
            404 => Err(ApiError::not_found(format!("No such exec instance: {id}"))),
            _ => Err(ApiError::new(
                Status::Unavailable,
                format!("the node of exec instance {id} does not answer"),
            )),
        }
    }
}

fn check_read(request: &Request, content: Content) -> Result<(), ApiError> {
    if content != Content::Processes
        || PS_ARGUMENTS.contains(&Query::from_uri(request.uri())?.text("ps_args"))
    {
        return Ok(());
    }
    Err(forbidden(
        "these arguments of ps need the role admin, since they may print the environment: use -ef or aux",
    ))
}

fn with_container_id(
    view: &View,
    user: &User,
    route: &MatchedRoute<'_>,
    mut request: Request,
) -> Result<Request, ApiError> {
    let id = check_container(view, user, object_name(route))?;
    set_path(&mut request, &route.pattern.replace("{id}", &id))?;
    Ok(request)
}

/// Checks access to a container, and returns its id.
fn check_container(view: &View, user: &User, name: &str) -> Result<String, ApiError> {
    let Some(task) = find_task(view, name) else {
        let operation =
            Operation::Administer("concerns a container outside of all services, or one that does not exist");
        return Ok(authorize(view, user, operation).map(|()| name.to_owned())?);
    };
    authorize(view, user, Operation::Access(task))?;
    Ok(container_id(task.id))
}

fn check_exec(view: &View, user: &User, body: &ExecBody) -> Result<(), ApiError> {
    let ExecBody {
        privileged,
        // These take effect inside of the container, or in the client's connection.
        user: _,
        tty: _,
        console_size: _,
        attach_stdin: _,
        attach_stderr: _,
        attach_stdout: _,
        detach: _,
        detach_keys: _,
        env: _,
        working_dir: _,
        cmd: _,
    } = body;
    if *privileged { Ok(authorize(view, user, PRIVILEGED_PROCESS)?) } else { Ok(()) }
}

fn object_name<'a>(route: &'a MatchedRoute<'_>) -> &'a str {
    route.parameters.first().map_or("", String::as_str)
}

fn forbidden(message: impl Into<String>) -> ApiError {
    ApiError::new(Status::Forbidden, message)
}
