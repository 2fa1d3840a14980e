//! Loads the seeds of the fuzzer, and the texts with which it reached new code.

#[path = "../../../../../fuzz/src/compose.rs"]
mod check;

#[test]
fn every_corpus_file_is_parsed_or_refused() {
    let mut count = 0;
    for file in std::fs::read_dir("../../../fuzz/corpus/compose").unwrap() {
        let path = file.unwrap().path();
        println!("{}", path.display());
        check::check(&std::fs::read(path).unwrap());
        count += 1;
    }
    assert!(count > 12, "{count}");
}
