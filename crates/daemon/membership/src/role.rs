//! The next step of a node towards its assigned role.
//!
//! The certificate follows the role that managers assign, and the manager follows the certificate. All steps are
//! idempotent, so that a restarted daemon continues where the former one stopped.

use identity::Role;

/// The observed status of a node's role.
#[derive(Debug, Clone, Copy)]
pub struct RoleStatus {
    /// The role that managers have assigned since the certificate was issued.
    pub assigned: Option<Role>,
    /// The role in the certificate.
    pub certificate: Role,
    /// Set if the certificate must be renewed in any case.
    pub is_renewal_due: bool,
    pub manager: ManagerState,
}

/// The state of the manager on a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ManagerState {
    /// There is no manager.
    Absent,
    Running,
    /// The log has stopped, as after a disk error. The manager can be restarted.
    Failed,
    /// The manager was removed from the Raft group, or only its log is left. It cannot be restarted.
    Removed,
}

/// A step towards the assigned role.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
    /// Nothing to do.
    Idle,
    /// Request a certificate, which contains the assigned role.
    Renew,
    /// Join the Raft group.
    Promote,
    /// Restart the manager.
    Restart,
    /// Stop the manager, and delete its log.
    Demote,
}

/// Returns the next step.
pub fn next_step(status: RoleStatus) -> Step {
    let RoleStatus { assigned, certificate, is_renewal_due, manager } = status;
    let is_outdated = assigned.is_some_and(|assigned| assigned != certificate);
    match (manager, certificate) {
        (ManagerState::Removed, _) | (ManagerState::Failed, Role::Worker) => Step::Demote,
        // One that was demoted does without its log, which may never work again.
        (ManagerState::Failed, Role::Manager) if assigned == Some(Role::Worker) => Step::Renew,
        // First of all: the only manager can renew its certificate with its log alone.
        (ManagerState::Failed, Role::Manager) => Step::Restart,
        _ if is_outdated || is_renewal_due => Step::Renew,
        (ManagerState::Absent, Role::Manager) => Step::Promote,
        (ManagerState::Running, Role::Worker) => Step::Demote,
        (ManagerState::Absent, Role::Worker) | (ManagerState::Running, Role::Manager) => Step::Idle,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ManagerState::{Absent, Failed, Removed, Running};
    use Role::{Manager, Worker};
    use Step::{Demote, Idle, Promote, Renew, Restart};

    /// The cases have the assigned role, the role in the certificate, whether a renewal is due, the manager, and the
    /// next step.
    #[test]
    fn certificate_follows_the_cluster_and_the_manager_follows_the_certificate() {
        let cases = [
            // A worker and a manager that have their roles.
            (None, Worker, false, Absent, Idle),
            (Some(Worker), Worker, false, Absent, Idle),
            (Some(Manager), Manager, false, Running, Idle),
            (Some(Worker), Worker, true, Absent, Renew),
            (Some(Manager), Manager, true, Running, Renew),
            // Promoted.
            (Some(Manager), Worker, false, Absent, Renew),
            (Some(Manager), Manager, false, Absent, Promote),
            (None, Manager, false, Absent, Promote),
            // Demoted: another manager assigns the role, or the node finds that it was removed from the Raft group.
            (Some(Worker), Manager, false, Running, Renew),
            (Some(Worker), Worker, false, Running, Demote),
            (Some(Manager), Manager, false, Removed, Demote),
            (Some(Manager), Manager, true, Absent, Renew),
            (Some(Manager), Worker, false, Removed, Demote),
            // The disk failed.
            (Some(Manager), Manager, false, Failed, Restart),
            (None, Manager, true, Failed, Restart),
            (Some(Worker), Manager, false, Failed, Renew),
            (Some(Worker), Worker, false, Failed, Demote),
        ];

        for (assigned, certificate, is_renewal_due, manager, expected) in cases {
            let status = RoleStatus { assigned, certificate, is_renewal_due, manager };

            assert_eq!(next_step(status), expected, "{status:?}");
        }
    }

    /// From every state, a node reaches the role that managers assign.
    #[test]
    fn every_state_leads_to_the_assigned_role() {
        let roles = [Worker, Manager];
        for (assigned, certificate) in
            roles.into_iter().flat_map(|assigned| roles.map(|role| (assigned, role)))
        {
            let parts =
                [(Absent, true), (Absent, false), (Running, false), (Removed, false), (Failed, false)];
            for (manager, is_renewal_due) in parts {
                let mut status =
                    RoleStatus { assigned: Some(assigned), certificate, is_renewal_due, manager };
                let mut steps = Vec::new();
                while next_step(status) != Idle {
                    steps.push(next_step(status));
                    assert!(steps.len() < 5, "{steps:?}");
                    match next_step(status) {
                        Renew => {
                            (status.assigned, status.certificate, status.is_renewal_due) =
                                (None, assigned, false)
                        }
                        Promote | Restart => status.manager = Running,
                        Demote => (status.manager, status.is_renewal_due) = (Absent, true),
                        Idle => {}
                    }
                }

                assert_eq!(
                    (status.certificate, status.manager == Running),
                    (assigned, assigned == Manager),
                    "{steps:?}"
                );
            }
        }
    }
}
