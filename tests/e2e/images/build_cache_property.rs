//! Random Dockerfiles and edits: a build with the cache has the same files as one without it.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::thread;

use rand::rngs::StdRng;
use rand::seq::{IndexedRandom, SliceRandom};
use rand::{Rng, SeedableRng};

use crate::support::{CommandOutput, Lab, image_archive};

const PROJECTS: usize = 3;
const STAGES: usize = 3;

const CONTEXT: &str =
    "mkdir -p src/lib; for file in main.c src/a.c src/b.h src/lib/c.c; do echo 0000 > $file; done
ln src/a.c src/same; ln -s main.c link; tar -cf files.tar src";

/// Each occurs in one of the projects. `@ID` is unique to a step, `@N` is a number that edits change, and `@FROM` is
/// an earlier stage.
const STEPS: [&str; 18] = [
    "COPY . @ID/",
    "COPY --chown=@N --chmod=g=u main.c optional* @ID/",
    "COPY --parents **/*.c @ID/",
    "COPY --exclude=a.c --exclude=lib --exclude=*.h src @ID",
    "COPY --link link @ID/",
    "ADD --chown=@N files.tar @ID/",
    "ARG A\nCOPY <<END @ID\n$A $E @N\nEND",
    "ARG B\nENV E=${B}-@N\nRUN echo $E > @ID",
    "WORKDIR d@N\nRUN echo $PWD $A $E > @ID",
    "COPY --from=@FROM --chown=@N /out @ID/",
    "COPY src @ID\nRUN rm -r @ID/lib && mkdir @ID/lib && echo @N > @ID/lib/new",
    "RUN --mount=source=src,target=/m cp -a /m @ID",
    "RUN --mount=target=/m,rw echo @N >> /m/main.c && cp /m/main.c @ID",
    "RUN --mount=from=@FROM,source=/out,target=/m cp -a /m @ID",
    // The first command leaves no files.
    "ARG A\nRUN @CACHE echo $A @N > /cache/result\nRUN @CACHE cp /cache/result @ID",
    "RUN @CACHE --mount=target=/m cat /m/main.c /m/src/a.c > /cache/result\nRUN @CACHE cp /cache/result @ID",
    // Like make, these keep a result that is newer than its source.
    "ARG B\nRUN echo $B @N > @ID.c\nRUN @CACHE [ /cache/o -nt @ID.c ] || cp @ID.c /cache/o; cp /cache/o @ID",
    "COPY main.c @ID.c\nRUN touch @ID.c\nRUN @CACHE [ /cache/o -nt @ID.c ] || cp @ID.c /cache/o; cp /cache/o @ID",
];

/// Each is applied to every project. `@N` is new, and always has the same length.
const EDITS: [Edit; 13] = [
    Edit::Files("echo @N > main.c"),
    Edit::Files("echo @N > src/a.c"),
    Edit::Files("echo @N > src/lib/c.c; touch -d @1@N src/lib/c.c"),
    Edit::Files("chmod 750 src/lib"),
    Edit::Files("mv src/b.h src/lib/@N.c"),
    Edit::Files("echo @N > optional; tar -rf files.tar optional"),
    Edit::Files("ln -sf src/a.c link"),
    Edit::Files("echo src/lib/c.c > .dockerignore"),
    Edit::Files("echo 0000 | tee main.c > src/a.c"),
    Edit::Argument(0),
    Edit::Argument(1),
    Edit::ChangeStep,
    Edit::MoveStep,
];

/// Everything about the files except for their times.
const LISTING: &str =
    "find /out | sort | xargs stat -c '%N %A %u:%g'; find /out -type f | sort | xargs md5sum";

#[derive(Debug, Clone, Copy)]
enum Edit {
    Files(&'static str),
    Argument(usize),
    ChangeStep,
    MoveStep,
}

struct Step {
    template: &'static str,
    id: usize,
    number: usize,
    stage: usize,
}

struct Project {
    steps: Vec<Step>,
    /// For each stage, whether it continues the one before instead of copying its files.
    is_derived: [bool; STAGES],
    arguments: [usize; 2],
}

impl Project {
    fn dockerfile(&self) -> String {
        let mut lines = vec!["FROM busybox AS s0\nWORKDIR /out".to_owned()];
        for (stage, is_derived) in self.is_derived.into_iter().enumerate() {
            let earlier = format!("s{stage}");
            lines.push(format!("FROM {} AS s{}", if is_derived { &earlier } else { "s0" }, stage + 1));
            for Step { template, id, number, .. } in self.steps.iter().filter(|step| step.stage == stage) {
                let text = template.replace("@CACHE", "--mount=type=cache,id=@ID,target=/cache");
                lines.push(
                    text.replace("@ID", &format!("f{id}"))
                        .replace("@N", &number.to_string())
                        .replace("@FROM", &earlier),
                );
            }
            if !is_derived {
                lines.push(format!("COPY --from={earlier} /out {earlier}/"));
            }
        }
        lines.join("\n")
    }

    fn edit(&mut self, edit: Edit, number: usize, context: &Path, random: &mut StdRng) {
        let index = random.random_range(0..self.steps.len());
        match edit {
            Edit::Files(script) => sh(context, &script.replace("@N", &number.to_string())),
            Edit::Argument(index) => self.arguments[index] = number,
            Edit::ChangeStep => self.steps[index].number = number,
            Edit::MoveStep => self.steps[index].stage = random.random_range(0..STAGES),
        }
    }

    /// Returns the output of the build, and the files of the image.
    fn build(&self, lab: &Lab, host: &str, command: &str, context: &Path) -> (String, String) {
        let ([a, b], context) = (self.arguments, context.display());
        let flags = format!("--network none -t random-{host} --build-arg A={a} --build-arg B={b}");
        let output = lab.sh(host, &format!("{command} {flags} {context} 2>&1")).success();
        let list =
            ["drover", "run", "--rm", "--network", "none", &format!("random-{host}"), "sh", "-c", LISTING];
        (output, lab.run(host, &list).success())
    }
}

fn sh(directory: &Path, script: &str) {
    CommandOutput::run(Command::new("sh").args(["-ec", script]).current_dir(directory)).success();
}

#[test]
fn cache_never_changes_the_files_of_an_image() {
    let seed = std::env::var("PROPTEST_RNG_SEED").map_or(1, |seed| seed.parse().unwrap());
    let random = &mut StdRng::seed_from_u64(seed);
    // Builds without the cache have a host of their own, as they would repair the cache of the others.
    let lab = Lab::start("build-property", 1, 1);
    lab.load_on_all_hosts(&image_archive("busybox"));
    let mut templates: Vec<_> = STEPS.into_iter().enumerate().collect();
    templates.shuffle(random);

    for templates in templates.chunks(STEPS.len() / PROJECTS) {
        let step = |&(id, template)| Step { template, id, number: 1, stage: random.random_range(0..STAGES) };
        let steps = templates.iter().map(step).collect();
        check_edits(&lab, Project { steps, is_derived: random.random(), arguments: [0; 2] }, random);
    }
}

fn check_edits(lab: &Lab, mut project: Project, random: &mut StdRng) {
    let directory = tempfile::tempdir().unwrap();
    let context = directory.path();
    sh(context, CONTEXT);
    fs::write(context.join("Dockerfile"), project.dockerfile()).unwrap();
    let (_, mut previous) = project.build(lab, "m1", "drover build", context);
    let (mut hits, mut changes) = (0, 0);
    let edits: Vec<_> = EDITS.choose_multiple(random, EDITS.len()).collect();
    for (number, edit) in (1000..).zip(edits) {
        project.edit(*edit, number, context, random);
        fs::write(context.join("Dockerfile"), project.dockerfile()).unwrap();

        let ((output, cached), (_, fresh)) = thread::scope(|scope| {
            // The classic protocol sends the whole context.
            let fresh = scope
                .spawn(|| project.build(lab, "w1", "DOCKER_BUILDKIT=0 docker build --no-cache", context));
            (project.build(lab, "m1", "drover build", context), fresh.join().unwrap())
        });

        assert_eq!(cached, fresh, "after {edit:?}:\n{}\n{output}", project.dockerfile());
        hits += cached_layers(&output);
        changes += usize::from(fresh != previous);
        previous = fresh;
    }
    assert!(hits > 0 && changes > 0, "{hits} cached steps and {changes} changes prove nothing");
}

/// Returns the number of cached steps that change files.
fn cached_layers(output: &str) -> usize {
    let changes_files = |step: &&str| [": RUN", ": COPY", ": ADD"].iter().any(|word| step.contains(word));
    output.split("Step ").filter(changes_files).filter(|step| step.contains("Using cache")).count()
}
