//! The choice of commands. It does not depend on the state, so some of them are refused.

use control::WriteProgress;
use model::ReleaseFailureAction::{Pause, Rollback};
use rand::rngs::StdRng;
use rand::seq::{IndexedRandom, SliceRandom};
use rand::{Rng, SeedableRng};

use super::{
    Command, Edit, FAILING_IMAGE, MIGRATION, Name, Operation, StackFile, WEB, WORKER, WORKING_IMAGE,
};

const SERVICES: [Name; 3] = [MIGRATION, WEB, WORKER];

/// The commands of a seed.
pub struct Script {
    rng: StdRng,
    next_number: u128,
    releases: Vec<u128>,
    /// The remaining requests of a `docker stack deploy`, the next one last.
    docker: Vec<Operation>,
}

impl Script {
    pub fn new(seed: u64, first_number: u128) -> Self {
        Self {
            rng: StdRng::seed_from_u64(seed),
            next_number: first_number,
            releases: Vec::new(),
            docker: Vec::new(),
        }
    }

    /// Returns a release of all services, of which none fails.
    pub fn good_release(&mut self) -> Command {
        let file = StackFile {
            version: self.next_number,
            services: SERVICES.to_vec(),
            failing: None,
            adds_restriction: false,
        };
        self.numbered(Operation::Release(file, Pause))
    }

    /// Returns a release and `count` further commands, between which `docker stack deploy` makes its requests.
    pub fn round(&mut self, count: usize) -> Vec<Command> {
        self.releases.clear();
        let first = self.release();
        let mut commands = vec![self.numbered(first)];
        for remaining in (0..count).rev() {
            let operation = self.operation();
            commands.push(self.numbered(operation));
            while (remaining == 0 || self.rng.random_bool(0.7))
                && let Some(request) = self.docker.pop()
            {
                commands.push(self.numbered(request));
            }
        }
        commands
    }

    /// Returns the seconds between two commands.
    pub fn pause(&mut self) -> u64 {
        self.choose(&[0, 0, 1, 1, 2, 4])
    }

    fn numbered(&mut self, operation: Operation) -> Command {
        self.next_number += 1;
        Command { number: self.next_number - 1, operation }
    }

    fn choose<T: Copy>(&mut self, values: &[T]) -> T {
        *values.choose(&mut self.rng).expect("there are values")
    }

    fn operation(&mut self) -> Operation {
        let name = self.choose(&SERVICES);
        match self.rng.random_range(0..15_u32) {
            0 => Operation::Update(name, Edit::Template { image: WORKING_IMAGE }),
            1 => Operation::Update(name, Edit::Template { image: FAILING_IMAGE }),
            2 | 3 => Operation::Update(name, Edit::Label),
            4 => Operation::Update(WEB, Edit::Restriction),
            5 => Operation::Update(name, Edit::Force),
            6 => Operation::Update(self.choose(&[WEB, WORKER]), Edit::Scale),
            7 => Operation::Rollback(name),
            8 => Operation::Remove(name),
            9 => Operation::Cancel(*self.releases.choose(&mut self.rng).expect("a round has a release")),
            10 | 11 if self.docker.is_empty() => self.start_docker(),
            _ => self.release(),
        }
    }

    fn file(&mut self) -> StackFile {
        let mut services = SERVICES.to_vec();
        services.shuffle(&mut self.rng);
        services.truncate(self.choose(&[1, 2, 3, 3]));
        let failing = self.rng.random_bool(0.5).then(|| self.choose(&services));
        StackFile {
            version: self.next_number,
            services,
            failing,
            adds_restriction: self.rng.random_bool(0.2),
        }
    }

    fn release(&mut self) -> Operation {
        self.releases.push(self.next_number);
        Operation::Release(self.file(), self.choose(&[Pause, Rollback, Rollback]))
    }

    fn start_docker(&mut self) -> Operation {
        let (file, count): (StackFile, usize) = (self.file(), self.choose(&[1, 2, 3, 3]));
        let end = if count < file.services.len() { WriteProgress::Failed } else { WriteProgress::Ended };
        self.docker.push(Operation::DockerEnd(end));
        self.docker
            .extend(file.services.iter().take(count).map(|&name| Operation::DockerWrite(name, file.clone())));
        Operation::DockerStart
    }
}
