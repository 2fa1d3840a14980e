//! A released format version never changes. Other tests compare the code with the lists that this one pins.

#![allow(clippy::unwrap_used)]

use std::path::Path;

use format_version::FormatVersion;

/// The digests of the declarations in `proto/`, the labels, and the members of records, by version from 1. A row is added
/// at each release.
const DIGESTS: [[u64; 3]; FormatVersion::RELEASED.number() as usize] = [
    [0x174e_3fe7_5b8a_66e0, 0x4a1f_6245_dc15_2509, 0xcbf2_9ce4_8422_2325],
    [0xe674_766f_14bf_3694, 0x7f94_329f_b857_c20a, 0x98cb_1651_e49a_620b],
    [0xe303_e481_cbc3_028d, 0x9185_e469_2538_b62d, 0xcbf2_9ce4_8422_2325],
    [0xd1f5_f4c3_9c01_4d18, 0x4663_4331_f8e4_76c8, 0x3af8_d02c_19d9_e8db],
    [0x95ca_d38c_47f5_96cf, 0x4b30_b857_6677_93dd, 0x8116_ebc6_ec7a_7ac1],
    [0xfeac_e65d_be78_a207, 0x4a85_848a_ff87_8bba, 0x5ae1_16dd_459d_385b],
];

/// Returns the lines of a file of the repository, without comments.
fn lines(path: &str) -> Vec<String> {
    let root = Path::new(&std::env::var("CARGO_MANIFEST_DIR").unwrap()).join("../../..");
    let text = std::fs::read_to_string(root.join(path)).unwrap();
    text.lines().filter(|line| !line.is_empty() && !line.starts_with('#')).map(str::to_owned).collect()
}

fn labels(version: &str) -> Vec<String> {
    let mut labels = lines("crates/core/label/tests/released.txt");
    labels.retain(|line| line.split(' ').next() == Some(version));
    labels
}

/// Returns the members without their files and types, which are not stored.
fn record_members(version: &str) -> Vec<String> {
    let lines = lines("crates/core/format-version/tests/records.txt");
    let members =
        lines.iter().filter_map(|line| line.split_once(':')).flat_map(|(_, list)| list.split_whitespace());
    let is_of_version = |member: &&str| match member.split_once('=') {
        None => version == "2",
        Some((_, "optional")) => version == "4",
        Some((_, decision)) => decision.split(',').next() == Some(version),
    };
    let mut members: Vec<String> = members.filter(is_of_version).map(str::to_owned).collect();
    members.sort();
    members
}

/// Returns the FNV-1a hash of the lines.
fn digest(lines: &[String]) -> u64 {
    let step = |hash: u64, byte: u8| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
    lines.join("\n").bytes().fold(0xcbf2_9ce4_8422_2325, step)
}

#[test]
fn released_format_versions_are_unchanged() {
    for (version, expected) in (1_u32..).map(|number| number.to_string()).zip(DIGESTS) {
        let lists = [
            ("declarations", lines(&format!("proto/formats/{version}.txt"))),
            ("labels", labels(&version)),
            ("members of records", record_members(&version)),
        ];

        for ((name, list), expected) in lists.iter().zip(expected) {
            assert!(
                digest(list) == expected,
                "the {name} of the released format version {version} have changed, to the digest {:#x}: list \
                 additions under version {}",
                digest(list),
                FormatVersion::RELEASED.number() + 1
            );
        }
    }
}
