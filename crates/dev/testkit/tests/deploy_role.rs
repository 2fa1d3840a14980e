//! Compose files, including those of the manual, as a user with the role `deploy` for the stack `shop` deploys them.

use std::path::{Path, PathBuf};
use std::{fs, io};

use authorization::{Denied, Operation, authorize};
use compose::{BuildMode, HostEnvironment, LoadRequest, Stack};
use model::{
    Grant, Meta, MountKind, Network, NetworkId, STACK_LABEL, Secret, SecretId, SecretKind, SecretMount,
    SecretSpec, Service, ServiceSpec, Timestamp, User, UserRole,
};
use route::LabelFormat;
use store::{Change, Object, View};
use testkit::notation;

/// A host with one compose file, and each variable that it names.
struct Project<'a>(&'a str);

impl HostEnvironment for Project<'_> {
    fn read(&self, path: &Path, _bytes_max: usize) -> io::Result<Vec<u8>> {
        if path.ends_with("compose.yaml") { Ok(self.0.into()) } else { Err(io::ErrorKind::NotFound.into()) }
    }

    fn resolve(&self, path: &Path) -> io::Result<PathBuf> {
        Ok(path.to_owned())
    }

    fn variable(&self, name: &str) -> Option<String> {
        self.0.contains(&format!("${{{name}")).then(|| "value".to_owned())
    }
}

/// Writes the objects of a stack to a view.
struct Deployment {
    view: View,
    user: User,
}

impl Deployment {
    fn new(grants: Vec<Grant>) -> Self {
        let user = User {
            role: UserRole::Deploy,
            stacks: vec!["shop".into()],
            grants,
            has_restricted_reads: false,
            addresses: Vec::new(),
            certificate_digest: Vec::new(),
            previous_certificates: Vec::new(),
            created_at: Timestamp(0),
            expires_at: Timestamp(0),
        };
        Self { view: notation::parse("node a | net proxy | net lan driver=macvlan"), user }
    }

    fn write(&mut self, object: impl Into<Object>) -> Result<(), Denied> {
        let change = Change::Put(object.into());
        authorize(&self.view, &self.user, Operation::Write(&change))?;
        self.view.apply_unchecked(&change);
        Ok(())
    }

    fn deploy(&mut self, name: &str, text: &str) -> Result<(), Denied> {
        let request = LoadRequest {
            files: vec!["compose.yaml".into()],
            dir: "/srv/shop".into(),
            name: Some(name.into()),
            builds: BuildMode::Execute,
            ..LoadRequest::default()
        };
        let project = compose::load(&request, &Project(text)).expect(text);
        let stack = project.stack(name, &Project(text)).expect(text);
        for create in stack.networks.iter().filter_map(|network| network.create.clone()) {
            let template = Network::clone(self.view.networks().next().expect("a network exists"));
            let id = NetworkId::from_bits(self.view.networks().count() as u128);
            self.write(Network { id, spec: create.try_into().expect(text), ..template })?;
        }
        for (kind, secrets) in [(SecretKind::Secret, &stack.secrets), (SecretKind::Config, &stack.configs)] {
            for compose::Secret { name, content } in secrets {
                let id = SecretId::from_bits(1 + self.view.secrets().count() as u128);
                let spec = SecretSpec { name: name.clone(), ..SecretSpec::default() };
                let mut secret = Secret { id, meta: Meta::default(), kind, spec };
                if content.is_some() {
                    secret.spec.labels.insert(STACK_LABEL.into(), stack.name.clone());
                    self.write(secret)?;
                } else {
                    self.view.apply_unchecked(&Change::Put(secret.into()));
                }
            }
        }
        for (number, service) in stack.services.iter().enumerate() {
            let spec = self.resolve(&stack, service);
            self.write(Service { spec, ..notation::empty_service(&format!("{name}{number}")) })?;
        }
        Ok(())
    }

    /// Resolves names as the client and the manager do.
    fn resolve(&self, stack: &Stack, service: &compose::Service) -> ServiceSpec {
        let mut spec = ServiceSpec::try_from(service.spec.clone()).expect("the spec is valid");
        spec.endpoint.route_format = LabelFormat::detect(&spec.labels);
        for attachment in &mut spec.task.networks {
            if let Some(network) = self.view.network_by_name(&attachment.target) {
                attachment.target = network.id.to_string();
            }
        }
        for file in service.secrets.iter().chain(&service.configs) {
            let secret = self.view.secrets().find(|it| it.spec.name == file.name).expect("the secret exists");
            let (kind, id, name, target) = (secret.kind, secret.id, file.name.clone(), file.file.clone());
            spec.task.container.secrets.push(SecretMount { kind, id, name, target, uid: 0, gid: 0, mode: 0 });
        }
        // The client replaces these by archives and volumes of the stack.
        for uploaded in stack
            .project_mounts
            .mounts
            .iter()
            .filter(|it| it.service == spec.name && it.upload != Some(false))
        {
            spec.task
                .container
                .mounts
                .retain(|it| it.target != uploaded.target || !matches!(it.kind, MountKind::Bind(_)));
        }
        spec
    }
}

fn pages(path: PathBuf) -> Vec<PathBuf> {
    match fs::read_dir(&path) {
        Ok(entries) => entries.flat_map(|entry| pages(entry.expect("docs is readable").path())).collect(),
        Err(_) if path.extension().is_some_and(|it| it == "md") => vec![path],
        Err(_) => Vec::new(),
    }
}

/// Completes an excerpt to a compose file. Returns `None` for the pipeline of a CI system.
fn complete(block: &str) -> Option<String> {
    const SERVICE: &str = "services:\n  web:\n    image: a\n";
    let has_key = |key: &str| block.lines().any(|line| line.starts_with(key));
    if block.contains("steps:") || block.contains("script:") {
        None
    } else if has_key("services:") {
        Some(block.to_owned())
    } else if let Some(networks) = block.strip_prefix("networks:\n") {
        Some(format!("{SERVICE}    networks: [{}]\n{block}", networks.split(':').next()?.trim()))
    } else if has_key("deploy:") {
        Some(format!("{SERVICE}    {}", block.replace('\n', "\n    ")))
    } else {
        Some(format!("{SERVICE}{block}"))
    }
}

#[test]
fn examples_of_the_manual_need_only_the_grants_that_their_pages_show() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..");
    let mut count = 0;
    for path in ["README.md", "docs"].into_iter().flat_map(|name| pages(root.join(name))) {
        let page = fs::read_to_string(&path).unwrap();
        let words: Vec<&str> = page.split([' ', '\n', '`', '\'']).filter(|word| !word.is_empty()).collect();
        let flags = words.windows(2).filter(|pair| matches!(pair[0], "--grant" | "--grant-add"));
        let grants: Vec<Grant> = flags.filter_map(|pair| pair[1].parse().ok()).collect();
        for text in page.split("```yaml\n").skip(1).filter_map(|rest| complete(rest.split("```").next()?)) {
            let decision = Deployment::new(grants.clone()).deploy("shop", &text);

            assert_eq!(decision, Ok(()), "{}:\n{text}", path.display());
            count += 1;
        }
    }
    assert!(count >= 17, "{count}");
}

#[test]
fn grant_allows_only_what_it_names() {
    let file = |keys: &str| {
        format!(
            "services: {{web: {{image: a, {keys}}}}}\nsecrets: {{db: {{external: true}}}}\n\
             networks: {{proxy: {{external: true}}, lan: {{external: true}}}}"
        )
    };
    let bank = file("networks: [proxy], routes: ['http://*.co.test', 'http://bank.co.test']");
    let shared = "volumes: [{type: bind, source: /a, target: /b, bind: {propagation: rshared}}]";
    let auth = "routes: [{url: 'http://a.test', forward_auth: 'http://bank_web:80/'}]";

    for (keys, grant, is_allowed) in [
        ("volumes: ['/data:/b:ro']", "path=/data:ro", true),
        ("volumes: ['/data:/b']", "path=/data", true),
        ("volumes: ['/data:/b']", "path=/data:ro", false),
        ("volumes: ['/data/link:/b']", "path=/data", false),
        (shared, "path=/a", false),
        ("secrets: [db]", "secret=d*", true),
        ("secrets: [db]", "config=db", false),
        ("routes: ['http://shop.co.test']", "host=*.co.test", true),
        ("routes: ['http://shop.co.test']", "host=blog.co.test", false),
        ("routes: ['http://*.co.test/a']", "host=*.co.test", false),
        ("routes: ['http://bank.co.test/a']", "host=*.co.test", false),
        ("routes: ['http://bank.co.test/a']", "host=bank.co.test", true),
        ("networks: [lan]", "network=lan", true),
        ("networks: [proxy]", "alias=web", true),
        (auth, "auth=bank_web", true),
    ] {
        let mut deployment = Deployment::new(Vec::new());
        deployment.user.role = UserRole::Admin;
        deployment.deploy("bank", &bank).unwrap();
        let deploy = |grants| {
            Deployment { view: deployment.view.clone(), ..Deployment::new(grants) }
                .deploy("shop", &file(keys))
        };

        let decision = deploy(vec![grant.parse::<Grant>().unwrap()]);

        assert_eq!(decision.is_ok(), is_allowed, "{keys} with {grant}: {decision:?}");
        assert!(deploy(Vec::new()).is_err(), "{keys}");
    }
}

#[test]
fn granted_secret_cannot_be_changed() {
    let mut deployment = Deployment::new(vec!["secret=db".parse().unwrap()]);
    deployment
        .deploy("shop", "services: {web: {image: a, secrets: [db]}}\nsecrets: {db: {external: true}}")
        .unwrap();
    let secret = Secret::clone(deployment.view.secrets().next().unwrap());

    assert!(deployment.write(secret).is_err());
}
