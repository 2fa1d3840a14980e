//! Conversion of the records of stacks.

use model::{DeploymentRecord, StackRecord, StackVariables};

messages! {
    StackRecord {
        id, meta, paths, removed_services, variables;
        deployments: DeploymentRecord { origins, builds, inputs }
    }
    StackVariables { values }
}

same!(WrittenPath { service, target, location, source, is_abandoned });
same!(StackOrigin { project, files, services });
same!(StackInput { services, env_files, unset_variables, notes });
same!(StackBuild { name, image, sources, checkout });
