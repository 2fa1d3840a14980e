//! The cgroups of containers, for hosts with cgroup version 1, version 2 or both (hybrid).
//!
//! [`Cgroups`] finds a container's cgroups, freezes, kills and removes them, and reports OOM kills. [`JoinableCgroups`]
//! creates them with their limits, and lets processes join them; [`Cgroups::set_limits`] updates the limits of
//! running containers. [`Resources`] describes the limits, [`DevicePolicy`] the access to devices. The [`Driver`]
//! decides where the cgroups are; that of systemd puts each container into a [`Scope`].
//!
//! The crate libcgroups is not used: it parses the mount table once for each of twelve controllers, and lacks some
//! limits.
//!
//! This crate knows nothing of containers beyond the path of their cgroups, and reports no resource usage.

mod background;
mod block_io;
mod cgroups;
mod dbus;
mod device;
mod device_filter;
mod driver;
mod error;
mod favordynmods;
mod freezer;
mod join;
mod kernel;
mod limits;
mod pidfd;
mod resources;
mod scope;
mod systemd;

pub use background::BackgroundCgroup;
pub use block_io::{BlockDeviceLimit, BlockLimitKind};
pub use cgroups::{Cgroup, Cgroups, Hierarchies};
pub use device::{Access, DevicePolicy, InvalidDeviceRule, Kind as DeviceKind, Rule as DeviceRule};
pub use driver::{Driver, is_slice};
pub use error::Error;
pub use favordynmods::enable_favordynmods;
pub use join::JoinableCgroups;
pub use limits::Apply;
pub use pidfd::Pidfd;
pub use resources::{InvalidResources, Resources};
pub use scope::{PendingScope, Scope};
