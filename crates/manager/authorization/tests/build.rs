//! What the builds and loads of the role `deploy` may do.

use authorization::{authorize_build, build_stack, may_tag};
use model::{BuildAccess, Timestamp, Ulimit, User, UserRole};

fn user(role: UserRole, stacks: &[&str]) -> User {
    let stacks = stacks.iter().map(|stack| (*stack).to_owned()).collect();
    User {
        role,
        stacks,
        grants: Vec::new(),
        has_restricted_reads: false,
        addresses: Vec::new(),
        certificate_digest: Vec::new(),
        previous_certificates: Vec::new(),
        created_at: Timestamp(0),
        expires_at: Timestamp(0),
    }
}

#[test]
fn build_is_restricted_to_one_stack_of_its_user() {
    for (role, stacks, requested, expected) in [
        (UserRole::Admin, &[][..], Some("shop"), Some(None)),
        (UserRole::View, &[][..], Some("shop"), None),
        (UserRole::Deploy, &[][..], Some("shop"), Some(Some("shop"))),
        (UserRole::Deploy, &[][..], None, None),
        (UserRole::Deploy, &["shop"][..], None, Some(Some("shop"))),
        (UserRole::Deploy, &["shop"][..], Some("bank"), None),
        (UserRole::Deploy, &["shop", "bank"][..], None, None),
        (UserRole::Deploy, &["pr-*"][..], None, None),
        (UserRole::Deploy, &["pr-*"][..], Some("pr-1"), Some(Some("pr-1"))),
    ] {
        assert_eq!(build_stack(&user(role, stacks), requested).ok(), expected, "{stacks:?} {requested:?}");
    }
}

#[test]
fn restricted_build_has_no_access_to_its_node() {
    let [nofile, rtprio] =
        ["nofile", "rtprio"].map(|name| Ulimit { name: name.to_owned(), soft: 9, hard: 9 });
    for (access, is_allowed) in [
        (BuildAccess::Network(""), true),
        (BuildAccess::Network("none"), true),
        (BuildAccess::Network("host"), false),
        (BuildAccess::Network("container:db"), false),
        (BuildAccess::Network("bank_default"), false),
        (BuildAccess::Ulimit(&nofile), true),
        (BuildAccess::Ulimit(&rtprio), false),
        (BuildAccess::CgroupParent, false),
        (BuildAccess::Download, false),
        (BuildAccess::ManageCache, false),
    ] {
        assert_eq!(authorize_build("shop", access).is_ok(), is_allowed, "{access:?}");
    }
}

#[test]
fn builds_and_loads_assign_only_the_tags_of_their_stack() {
    for (name, is_allowed) in [
        ("localhost:5000/stacks/shop/web:1", true),
        ("localhost:5000/stacks/shop/web@sha256:00", false),
        ("localhost:5000/stacks/shop2/web:1", false),
        ("localhost:5000/shop/web:1", false),
        ("shop:latest", false),
    ] {
        assert_eq!(authorize_build("shop", BuildAccess::Tag(name)).is_ok(), is_allowed, "{name}");
        assert_eq!(may_tag(&user(UserRole::Deploy, &["shop"]), name), is_allowed, "{name}");
        assert!(may_tag(&user(UserRole::Admin, &[]), name));
    }
    assert!(!may_tag(&user(UserRole::Deploy, &[]), "busybox:latest"));
}

#[test]
fn refusal_advises_no_name_with_upper_case_letters() {
    for (stack, has_name) in [("shop", true), ("shopA", false)] {
        let reason = authorize_build(stack, BuildAccess::Tag("web:1")).unwrap_err().to_string();

        assert_eq!(reason.contains("name the image"), has_name, "{reason}");
    }
}
