//! The transient systemd scope of a container.
//!
//! The scope is delegated, and has two children: `shim` and `container`. Limits and device rules are set on the latter.
//! systemd never writes to it, so that they survive `systemctl daemon-reload` without being properties of the unit.
//! Only values that are relative to the siblings of the scope are properties.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use crate::dbus::Value;
use crate::join::create_cgroup;
use crate::limits::{cpu_weight, io_weight, write};
use crate::systemd::{self, PendingCall};
use crate::{Cgroups, Error, Resources};

const UNIT_PREFIX: &str = "drover-";
const UNIT_SUFFIX: &str = ".scope";
pub(crate) const ROOT_SLICE: &str = "-.slice";
const CONTAINER: &str = "container";
const SHIM: &str = "shim";
const RETRY_INTERVAL: Duration = Duration::from_millis(10);
/// systemd's value for "no limit" and "no weight".
const UNSET: u64 = u64::MAX;

/// The scope unit that contains a container and its shim.
#[derive(Debug)]
pub struct Scope {
    unit: String,
    slice: String,
    cgroup: PathBuf,
}

/// A scope that systemd is creating for the calling process.
pub struct PendingScope {
    scope: Scope,
    arguments: Vec<Value>,
    call: io::Result<PendingCall>,
}

impl Scope {
    /// The signal with which systemd asks the shim to stop its container. systemd sends it to all processes of the scope,
    /// so that it must be harmless; it sends this one after any other anyway.
    pub const STOP_SIGNAL: i32 = libc::SIGCONT;

    /// Returns the cgroup of a container in a slice; `a-b.slice` is a child of `a.slice`.
    pub(crate) fn container_cgroup(slice: &str, id: &str) -> PathBuf {
        slice_cgroup(slice).join(format!("{UNIT_PREFIX}{id}{UNIT_SUFFIX}")).join(CONTAINER)
    }

    /// Returns the scope of the container with this cgroup; `None` if it has none.
    pub fn of(container: &Path) -> Option<Scope> {
        let cgroup = container.parent().filter(|_| container.ends_with(CONTAINER))?;
        let unit = cgroup.file_name()?.to_str()?;
        let slice = cgroup.parent()?.file_name().map_or(Some(ROOT_SLICE), |name| name.to_str())?;
        let is_scope = unit.starts_with(UNIT_PREFIX) && unit.ends_with(UNIT_SUFFIX);
        is_scope.then(|| Scope { unit: unit.into(), slice: slice.into(), cgroup: cgroup.into() })
    }

    /// Asks systemd to create the scope for the calling process, which can do other work meanwhile. When the scope is
    /// stopped, systemd kills what is left after `stop_timeout`.
    pub fn start(self, resources: &Resources, stop_timeout: Duration) -> PendingScope {
        let units = |names: &[&str]| Value::Array("s", names.iter().copied().map(text).collect());
        let own_cgroup = own_cgroup().unwrap_or_default();
        let daemon = own_cgroup.split('/').find(|unit| unit.ends_with(".service"));
        let properties = [
            ("Description", text("Drover container")),
            ("Slice", text(&self.slice)),
            ("PIDs", Value::Array("u", vec![Value::U32(std::process::id())])),
            ("Delegate", Value::Bool(true)),
            ("TasksMax", Value::U64(UNSET)),
            // A failed unit would keep its name, which the next start of the container needs.
            ("CollectMode", text("inactive-or-failed")),
            ("KillSignal", Value::I32(Scope::STOP_SIGNAL)),
            ("TimeoutStopUSec", Value::U64(u64::try_from(stop_timeout.as_micros()).unwrap_or(UNSET))),
            // Units stop in the reverse order: first the daemon, which would restart the containers, then these, and
            // then the network and the file systems.
            ("Before", units(daemon.as_slice())),
            ("After", units(&["basic.target", "network.target"])),
        ];
        let properties = property_list(properties.into_iter().chain(relative_properties(resources)));
        let arguments =
            vec![text(&self.unit), text("fail"), properties, Value::Array("(sa(sv))", Vec::new())];
        PendingScope { scope: self, call: start_unit(&arguments), arguments }
    }

    /// Updates the properties of the running scope.
    pub fn update(&self, resources: &Resources) -> Result<(), Error> {
        set_unit_properties(&self.unit, relative_properties(resources))
    }

    fn contains_caller(&self) -> bool {
        own_cgroup().is_some_and(|own| Path::new(&own) == self.cgroup)
    }
}

impl PendingScope {
    /// Waits until the calling process is in the scope, and moves it to the child `shim`: a cgroup with processes cannot
    /// enable controllers for its children.
    pub fn enter(self, container: &Cgroups) -> Result<(), Error> {
        let PendingScope { scope, arguments, mut call } = self;
        let deadline = Instant::now() + systemd::TIMEOUT;
        while let Err(error) = call.and_then(PendingCall::wait_job) {
            if !systemd::is_transient(&error) || Instant::now() >= deadline {
                return Err(Error::StartScope { unit: scope.unit, slice: scope.slice, source: error });
            }
            // Only the reply may have been lost.
            if scope.contains_caller() {
                break;
            }
            std::thread::sleep(RETRY_INTERVAL);
            call = start_unit(&arguments);
        }
        let Some(dir) = container.unified_dir().filter(|_| scope.contains_caller()) else {
            let Scope { unit, slice, cgroup } = scope;
            return Err(Error::MisplacedScope { unit, slice, cgroup });
        };
        let shim = dir.with_file_name(SHIM);
        create_cgroup(&shim)?;
        write(&shim.join("cgroup.procs"), "0")
    }
}

/// Returns the cgroup of a slice.
pub(crate) fn slice_cgroup(slice: &str) -> PathBuf {
    let mut path = PathBuf::from("/");
    if slice != ROOT_SLICE {
        path.extend(slice.match_indices('-').map(|(end, _)| format!("{}.slice", &slice[..end])));
        path.push(slice);
    }
    path
}

/// Sets properties of a unit until the next reboot.
pub(crate) fn set_unit_properties(unit: &str, properties: Vec<(&'static str, Value)>) -> Result<(), Error> {
    let is_runtime_only = Value::Bool(true);
    let arguments = [text(unit), is_runtime_only, property_list(properties)];
    let reply = PendingCall::send("SetUnitProperties", &arguments).and_then(|mut call| call.wait_reply());
    reply.map(drop).map_err(|source| Error::UpdateScope { unit: unit.to_owned(), source })
}

fn start_unit(arguments: &[Value]) -> io::Result<PendingCall> {
    PendingCall::send("StartTransientUnit", arguments)
}

/// Returns the properties that divide resources between the scope and its siblings.
fn relative_properties(resources: &Resources) -> Vec<(&'static str, Value)> {
    let cpu = resources.cpu_shares.filter(|shares| *shares != 0).map(cpu_weight);
    let io = resources.blkio_weight.as_ref().filter(|weight| **weight != 0).map(io_weight);
    let mut properties = vec![
        ("CPUWeight", Value::U64(cpu.unwrap_or(UNSET))),
        ("IOWeight", Value::U64(io.map_or(UNSET, u64::from))),
        ("MemoryLow", Value::U64(resources.memory_reservation_bytes.unwrap_or(0))),
    ];
    let weights = resources.block_devices.iter().filter_map(|limit| {
        Some(Value::Struct(vec![text(limit.path.to_str()?), Value::U64(limit.io_weight()?)]))
    });
    let weights: Vec<Value> = weights.collect();
    if !weights.is_empty() {
        properties.push(("IODeviceWeight", Value::Array("(st)", weights)));
    }
    properties
}

fn property_list(properties: impl IntoIterator<Item = (&'static str, Value)>) -> Value {
    let property = |(name, value)| Value::Struct(vec![text(name), Value::Variant(Box::new(value))]);
    Value::Array("(sv)", properties.into_iter().map(property).collect())
}

fn text(text: &str) -> Value {
    Value::String(text.to_owned())
}

/// Returns the version 2 cgroup of the calling process.
fn own_cgroup() -> Option<String> {
    let memberships = fs::read_to_string("/proc/self/cgroup").ok()?;
    memberships.lines().find_map(|line| line.strip_prefix("0::")).map(str::to_owned)
}
