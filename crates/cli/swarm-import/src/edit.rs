//! Typed changes of objects of the Engine API. They keep the fields that Drover does not know.

use serde_json::{Value, json};

/// Defines a method for each field that is set, and for each list that is changed if it exists.
macro_rules! editor {
    ($doc:literal, $name:ident {
        $($setter:ident($kind:ty) = $($key:literal)+,)+
    } $(lists { $($list:ident = $($list_key:literal)+,)+ })?) => {
        #[doc = $doc]
        pub struct $name<'a>(pub &'a mut Value);

        impl $name<'_> {
            $(pub fn $setter(self, value: $kind) {
                self.0 $([$key])+ = Value::from(value);
            })+
        }

        $(impl<'a> $name<'a> {
            $(pub fn $list(self) -> List<'a> {
                List(self.0.pointer_mut(concat!($("/", $list_key),+)).and_then(Value::as_array_mut))
            })+
        })?
    };
}

editor! {"The spec of an object, or the request that creates a network.", Spec {
    set_name(&str) = "Name",
    set_availability(&str) = "Availability",
    set_image(String) = "TaskTemplate" "ContainerSpec" "Image",
    set_constraints(Vec<Value>) = "TaskTemplate" "Placement" "Constraints",
} lists {
    constraints = "TaskTemplate" "Placement" "Constraints",
    networks = "TaskTemplate" "Networks",
    mounts = "TaskTemplate" "ContainerSpec" "Mounts",
    secrets = "TaskTemplate" "ContainerSpec" "Secrets",
    configs = "TaskTemplate" "ContainerSpec" "Configs",
    ports = "EndpointSpec" "Ports",
}}

editor! {"The request that creates a network.", Network {
    set_scope(&str) = "Scope",
    set_config_from(&str) = "ConfigFrom" "Network",
}}

editor! {"A mount of a container.", Mount {
    set_source(&str) = "Source",
}}

editor! {"A published port.", Port {
    set_published_port(u64) = "PublishedPort",
}}

editor! {"The attachment to a network.", Attachment {
    set_target(&str) = "Target",
}}

editor! {"The reference to a secret or config.", Reference {
    set_secret_id(String) = "SecretID",
    set_config_id(String) = "ConfigID",
}}

impl<'a> Spec<'a> {
    /// Selects the spec of an object.
    pub fn of(object: &'a mut Value) -> Self {
        Self(&mut object["Spec"])
    }

    pub fn set_label(self, name: &str, value: &str) {
        self.0["Labels"][name] = value.into();
    }

    pub fn remove_label(self, name: &str) {
        remove(&mut self.0["Labels"], name);
    }

    pub fn copy_labels(self, from: crate::view::Spec<'_>) {
        self.0["Labels"] = from.labels().clone();
    }

    pub fn set_replicated(self, replicas: u64) {
        self.0["Mode"] = json!({"Replicated": {"Replicas": replicas}});
    }

    pub fn remove_networks(self) {
        remove(&mut self.0["TaskTemplate"], "Networks");
    }

    /// Moves the networks from their deprecated field to the task template, unless that has some.
    pub fn move_legacy_networks(self) {
        if let Some(legacy) = remove(self.0, "Networks")
            && self.0["TaskTemplate"]["Networks"].as_array().is_none_or(Vec::is_empty)
        {
            self.0["TaskTemplate"]["Networks"] = legacy;
        }
    }
}

impl Network<'_> {
    pub fn copy_settings(self, from: crate::view::Network<'_>) {
        const FIELDS: [&str; 9] = [
            "Name",
            "Driver",
            "Labels",
            "Options",
            "IPAM",
            "EnableIPv6",
            "Internal",
            "Attachable",
            "Ingress",
        ];
        for field in FIELDS {
            self.0[field] = from.json()[field].clone();
        }
    }

    pub fn set_option(self, name: &str, value: &str) {
        self.0["Options"][name] = value.into();
    }

    pub fn remove_option(self, name: &str) {
        remove(&mut self.0["Options"], name);
    }

    pub fn remove_ingress(self) {
        remove(self.0, "Ingress");
    }

    pub fn remove_subnets(self) {
        remove(&mut self.0["IPAM"], "Config");
    }
}

/// A list in an object. One that is absent stays absent.
pub struct List<'a>(Option<&'a mut Vec<Value>>);

impl<'a> List<'a> {
    pub fn items(self) -> &'a mut [Value] {
        self.0.map(Vec::as_mut_slice).unwrap_or_default()
    }

    pub fn retain(self, keeps: impl FnMut(&Value) -> bool) {
        if let Some(items) = self.0 {
            items.retain(keeps);
        }
    }
}

fn remove(value: &mut Value, name: &str) -> Option<Value> {
    value.as_object_mut()?.remove(name)
}
