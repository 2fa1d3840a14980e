//! Conversion of the records of stacks.

use model::{DeploymentRecord, StackInput, StackRecord, StackVariables};

messages! {
    StackRecord {
        id, meta, paths, removed_services, variables;
        deployments: DeploymentRecord { origins, builds, inputs }
    }
    StackInput { services, env_files, unset_variables, notes, host_files, named_env_files, untracked_files }
    StackVariables { values, private_group }
}

same!(WrittenPath { service, target, location, source, is_abandoned });
same!(StackOrigin { project, files, services });
same!(SuppliedFile { name, digest, directory });
same!(StackBuild { name, image, sources, checkout });
