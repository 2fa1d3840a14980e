//! Conversion of the records of stacks.

use model::{DeploymentRecord, StackRecord, StackVariables};

messages! {
    StackRecord {
        id, meta, paths, removed_services, variables;
        deployments: DeploymentRecord { origins, builds, inputs, untracked_files, removed_variables }
    }
    StackVariables { values, env_file_group }
}

same!(WrittenPath { service, target, location, source, is_abandoned });
same!(StackOrigin { project, files, services });
same!(StackInput { services, env_files, unset_variables, notes, host_files, named_env_files });
same!(DeployedFile { path, content, checkouts, release });
same!(StackBuild { name, image, sources, checkout });
