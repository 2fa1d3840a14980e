use super::*;

/// Plans a Dockerfile whose images are empty.
pub(crate) fn plan(text: &str, request: &BuildRequest) -> Result<Plan, Error> {
    let file = Dockerfile::parse(text).unwrap();
    let mut planner = Planner::new(&file, request)?;
    let mut missing = planner.advance(BTreeMap::new())?;
    while !missing.is_empty() {
        let image = Arc::new(StageState::scratch(Platform::host()));
        missing = planner.advance(missing.into_iter().map(|name| (name, image.clone())).collect())?;
    }
    Ok(planner.finish())
}

fn needed(text: &str, target: &str) -> Vec<usize> {
    let request = BuildRequest { target: target.to_owned(), ..BuildRequest::default() };
    plan(text, &request).unwrap().stages.into_keys().collect()
}

#[test]
fn only_stages_that_the_target_uses_are_built() {
    let text = "FROM a AS one\nFROM b AS two\nFROM one AS three\nCOPY --from=1 x y\nFROM c AS four\n\
                FROM d\nRUN --mount=from=four true";

    assert_eq!(needed(text, ""), [3, 4]);
    assert_eq!(needed(text, "three"), [0, 1, 2]);
    assert_eq!(needed(text, "TWO"), [1]);
    assert_eq!(needed("FROM a\nFROM b\nFROM c\nARG X=1\nCOPY --from=$X a b", ""), [1, 2]);
    assert_eq!(needed("ARG X=two\nFROM a\nFROM b AS two\nFROM $X", ""), [1, 2]);
    assert_eq!(needed("FROM a\nFROM b\nFROM c AS p\nONBUILD COPY --from=0 x y\nFROM p", ""), [0, 2, 3]);
    let request = BuildRequest { target: "five".to_owned(), ..BuildRequest::default() };
    assert!(matches!(plan(text, &request), Err(Error::NoSuchTarget(_))));
}

#[test]
fn named_contexts_replace_stages_and_images() {
    let image = |name: &str| NamedContext::Image(name.parse().unwrap());
    let contexts =
        [("tools".to_owned(), image("a.test/new:1")), ("alpine".to_owned(), image("a.test/new:2"))];
    let request = BuildRequest { contexts: contexts.into(), ..BuildRequest::default() };

    let plan = plan("FROM old AS tools\nRUN false\nFROM library/alpine:latest\nCOPY --from=0 a b", &request);

    let Plan { images, stages, .. } = plan.unwrap();
    assert_eq!(images.keys().map(|image| &image.name).collect::<Vec<_>>(), ["a.test/new:1", "a.test/new:2"]);
    assert!(stages[&0].steps.is_empty());
}

#[test]
fn network_of_the_host_needs_permission_also_in_triggers() {
    for text in ["FROM a\n\nRUN --network=host x", "FROM a AS p\nONBUILD RUN --network=host x\nFROM p"] {
        let error = plan(text, &BuildRequest::default()).unwrap_err().message();

        assert!(error.contains("(line 3)") && error.contains("--allow network.host"), "{error}");
        assert!(plan(text, &BuildRequest { allows_host_network: true, ..BuildRequest::default() }).is_ok());
    }
}

#[test]
fn stage_on_top_of_one_without_cache_ignores_it_too() {
    let request = BuildRequest { no_cache: NoCache::Stages(vec!["two".into()]), ..BuildRequest::default() };

    let plan = plan("FROM a AS one\nFROM one AS two\nFROM two\nFROM a\nCOPY --from=2 x y", &request).unwrap();

    let ignores: Vec<_> = plan.stages.values().map(|stage| stage.ignores_cache).collect();
    assert_eq!(ignores, [false, true, true, false]);
}

#[test]
fn stages_that_inherit_a_long_value_are_limited() {
    let stages: String = (0..2000).map(|index| format!("FROM {index}\n")).collect();
    let text = format!("FROM a\nENV A={}\n{stages}", "x".repeat(1 << 20));

    assert!(matches!(plan(&text, &BuildRequest::default()), Err(Error::StagesTooLarge { mebibytes: 128 })));
}

#[test]
fn later_stage_is_not_taken_for_an_image() {
    for step in ["COPY --from=late a b", "RUN --mount=from=late x"] {
        let result =
            plan(&format!("FROM a AS one\n{step}\nFROM b AS late\nFROM one"), &BuildRequest::default());

        assert!(result.unwrap_err().message().contains("(line 2): the stage late is defined later"));
    }
}
