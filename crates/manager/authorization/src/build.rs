//! The builds and loads of the role `deploy`.
//!
//! A manager determines the stack of a build. All further decisions depend on that name alone, so that a worker makes
//! them too, while it reads the Dockerfile.

use model::{BuildAccess, STACK_IMAGE_PREFIX, User, UserRole};

use crate::{Denied, container, refuse};

/// Returns the stack to which a build of the user is restricted; `None` for an administrator.
pub fn build_stack<'a>(user: &'a User, requested: Option<&'a str>) -> Result<Option<&'a str>, Denied> {
    match user.role {
        UserRole::Admin => return Ok(None),
        UserRole::View => return Err(Denied::ReadOnly),
        UserRole::Deploy => {}
    }
    let only = user.stacks.first().filter(|stack| user.stacks.len() == 1 && !stack.contains('*'));
    let reason = match requested.or(only.map(String::as_str)) {
        Some(stack) if user.may_change(Some(stack)) => return Ok(Some(stack)),
        Some(stack) => format!("concerns the stack {stack}; the user may change {}", user.stacks.join(", ")),
        None => "builds for no stack: name one with --stack, or in the header X-Drover-Stack".to_owned(),
    };
    Err(Denied::OutOfScope(reason))
}

/// Decides whether a build that is restricted to a stack may have an effect.
pub fn authorize_build(stack: &str, access: BuildAccess<'_>) -> Result<(), Denied> {
    match access {
        BuildAccess::Network("" | "default" | "none") => Ok(()),
        BuildAccess::Network(name) => refuse(format!("builds in the network {name}: use default or none")),
        BuildAccess::CgroupParent => refuse("sets the parent cgroup of a build"),
        BuildAccess::Ulimit(ulimit) => container::check_ulimit(ulimit),
        BuildAccess::Download => {
            refuse("makes the daemon fetch a URL: download it with RUN, or send it with the context")
        }
        BuildAccess::Tag(name) if stack_of_tag(name) == Some(stack) => Ok(()),
        BuildAccess::Tag(name) if stack.contains(char::is_uppercase) => refuse(format!(
            "assigns the tag {name}, and a stack with upper-case letters has no tags: use the ID of the image"
        )),
        BuildAccess::Tag(name) => refuse(format!(
            "assigns the tag {name}, which others may use: name the image {STACK_IMAGE_PREFIX}{stack}/NAME, or use its ID"
        )),
        BuildAccess::ManageCache => refuse("concerns the build caches of all users"),
    }
}

/// Returns `true` if an image that the user loads may get this name.
pub fn may_tag(user: &User, name: &str) -> bool {
    build_stack(user, stack_of_tag(name))
        .is_ok_and(|stack| stack.is_none_or(|stack| authorize_build(stack, BuildAccess::Tag(name)).is_ok()))
}

/// Decides whether the user may assign or remove a tag.
pub fn authorize_tag(user: &User, name: &str) -> Result<(), Denied> {
    if may_tag(user, name) {
        return Ok(());
    }
    refuse(format!(
        "changes {name}, which others may use: the tags of a stack are {STACK_IMAGE_PREFIX}STACK/NAME"
    ))
}

/// A name with a digest belongs to no stack: it would replace the image of a pinned service.
fn stack_of_tag(name: &str) -> Option<&str> {
    let (stack, rest) = name.strip_prefix(STACK_IMAGE_PREFIX)?.split_once('/')?;
    (!rest.contains('@')).then_some(stack)
}
