//! The first steps of a user: the tutorial, common container tutorials, and labs.

mod lab_egress;
mod lab_isolation;
pub mod manual;
mod tutorials;
