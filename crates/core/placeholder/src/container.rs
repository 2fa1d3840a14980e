//! Expansion of placeholders in container specs.

use model::{ContainerSpec, Labels, Mount, MountKind};

use crate::{Error, Placeholders};

impl Placeholders {
    /// Returns the container spec with the placeholders in its host name, environment variables and mounts expanded.
    pub fn expand_container(&self, spec: &ContainerSpec) -> Result<ContainerSpec, Error> {
        let mut spec = spec.clone();
        spec.hostname = self.expand_hostname(&spec.hostname)?;
        for variable in &mut spec.env {
            self.expand_in_place(variable, "env")?;
        }
        for mount in &mut spec.mounts {
            self.expand_mount(mount)?;
        }
        Ok(spec)
    }

    /// Returns the host name of a container with its placeholders expanded.
    pub fn expand_hostname(&self, hostname: &str) -> Result<String, Error> {
        self.expand_name(hostname, "hostname")
    }

    /// Returns the source of a mount with its placeholders expanded.
    pub fn expand_source(&self, mount: &Mount) -> Result<String, Error> {
        self.expand_name(&mount.source, "mount source")
    }

    fn expand_mount(&self, mount: &mut Mount) -> Result<(), Error> {
        mount.source = self.expand_source(mount)?;
        self.expand_in_place(&mut mount.target, "mount target")?;
        if let MountKind::Volume(options) = &mut mount.kind {
            self.expand_values(&mut options.labels, "labels of a mount")?;
            if let Some((_, options)) = &mut options.driver {
                self.expand_values(options, "driver options of a mount")?;
            }
        }
        Ok(())
    }

    fn expand_values(&self, map: &mut Labels, field: &str) -> Result<(), Error> {
        map.values_mut().try_for_each(|value| self.expand_in_place(value, field))
    }

    fn expand_in_place(&self, text: &mut String, field: &str) -> Result<(), Error> {
        *text = self.expand(text, &|_, _| None, &self.task_budget).map_err(Error::of(field))?;
        Ok(())
    }
}
