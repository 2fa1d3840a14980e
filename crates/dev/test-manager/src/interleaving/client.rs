//! The requests of commands.

use control::{Control, Error, ErrorKind, ReleaseRequest, StackWrites, WriteProgress, find};
use model::{Mode, ReleaseId, ReleaseStep, Risk, ServiceSpec};

use super::{
    Command, Edit, FAILING_IMAGE, MIGRATION, NOTE_LABEL, Name, Operation, RESTRICTION_LABEL, STACK,
    StackFile, WEB, WORKING_IMAGE,
};

const DEPENDENCY: &str = "after=shop_migrate:service_completed_successfully";

/// The state of the user between commands.
#[derive(Debug, Clone)]
pub struct Client {
    monitor_seconds: u64,
    /// Once set, all files have a restriction, so that no deployment asks for its removal.
    is_restricted: bool,
    docker: Option<StackWrites>,
}

impl Client {
    pub fn new(monitor_seconds: u64) -> Self {
        Self { monitor_seconds, is_restricted: false, docker: None }
    }

    /// Sends a command to a manager.
    pub async fn send(&mut self, control: &Control, command: &Command) -> Result<(), Error> {
        // Each edit of the restriction names another address, and so takes access from the earlier one.
        let control = &control.clone().with_accepted_risks([Risk::RemovedRestriction].into());
        let result = self.request(control, command).await;
        if result.is_err() && matches!(command.operation, Operation::DockerWrite(..)) {
            self.end_docker(control, WriteProgress::Failed).await?;
        }
        result
    }

    async fn request(&mut self, control: &Control, command: &Command) -> Result<(), Error> {
        let view = control.linearizable_view().await?;
        match &command.operation {
            Operation::Release(file, action) => {
                // `depends_on` can name only services of the same file.
                let dependency = if file.services.contains(&MIGRATION) { DEPENDENCY } else { "" };
                let mut request = ReleaseRequest::new(ReleaseId::from_bits(file.version), STACK, Vec::new());
                request.failure_action = Some(*action);
                for &name in &file.services {
                    let step = ReleaseStep::put(self.spec(name, file, dependency));
                    request.steps.push(ReleaseStep { keeps_replicas: true, ..step });
                }
                control.create_release(request).await.map(drop)
            }
            Operation::Cancel(number) => {
                control.cancel_release(STACK, ReleaseId::from_bits(*number)).await.map(drop)
            }
            Operation::Update(name, edit) => {
                let service = find::service(&view, name)?;
                self.is_restricted |= matches!(edit, Edit::Restriction);
                let mut spec = service.requested_spec().clone();
                apply(&mut spec, *edit, command.number);
                control.update_service(service.id, service.meta.version, spec).await
            }
            Operation::Rollback(name) => {
                let service = find::service(&view, name)?;
                control.rollback_service(service.id, service.meta.version).await
            }
            Operation::Remove(name) => control.remove_service(name).await,
            Operation::DockerStart => {
                self.docker = Some(StackWrites::new(STACK.into()));
                Ok(())
            }
            Operation::DockerWrite(name, file) => {
                let spec = self.spec(name, file, DEPENDENCY);
                let Some(writes) = &mut self.docker else {
                    return Err(Error::new(ErrorKind::FailedPrecondition, "the deployment has ended"));
                };
                let Some(control) = writes.add(control, &spec) else {
                    return Err(Error::new(ErrorKind::FailedPrecondition, "the deployment has not started"));
                };
                match view.service_by_name(name) {
                    Some(service) => control.update_service(service.id, service.meta.version, spec).await?,
                    None => control.create_service(spec).await.map(drop)?,
                }
                control.end_client_waits(writes, WriteProgress::Continues).await
            }
            Operation::DockerEnd(progress) => self.end_docker(control, *progress).await,
        }
    }

    async fn end_docker(&mut self, control: &Control, progress: WriteProgress) -> Result<(), Error> {
        let Some(writes) = self.docker.take() else { return Ok(()) };
        control.end_client_waits(&writes, progress).await
    }

    fn spec(&mut self, name: Name, file: &StackFile, dependency: &str) -> ServiceSpec {
        let replica = format!("x1 monitor={}s delay=1s {dependency}", self.monitor_seconds);
        let words = match name {
            // Outside of a release, nothing would limit its attempts.
            MIGRATION => "job restart=none".to_owned(),
            WEB => format!("order=start-first drover.route=http://shop.test {replica}"),
            _ => replica,
        };
        let mut spec = testkit::notation::service(format!("{name} stack={STACK} {words}").trim_end()).spec;
        let image = if file.failing == Some(name) { FAILING_IMAGE } else { WORKING_IMAGE };
        apply(&mut spec, Edit::Template { image }, file.version);
        self.is_restricted |= file.adds_restriction;
        if name == WEB && self.is_restricted {
            apply(&mut spec, Edit::Restriction, file.version);
        }
        spec
    }
}

fn apply(spec: &mut ServiceSpec, edit: Edit, number: u128) {
    match edit {
        Edit::Template { image } => {
            spec.task.container.image = image.into();
            spec.task.container.env = vec![format!("RELEASE={number}")];
        }
        Edit::Label => {
            spec.labels.insert(NOTE_LABEL.into(), number.to_string());
        }
        Edit::Restriction => {
            spec.labels.insert(RESTRICTION_LABEL.into(), format!("2001:db8::{number:x}"));
        }
        Edit::Force => spec.task.force_update += 1,
        Edit::Scale => spec.mode = Mode::Replicated { replicas: spec.replicas().unwrap_or(0) % 3 + 1 },
    }
}
