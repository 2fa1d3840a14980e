//! UDP ports: the datagrams of a client go to one backend as a flow, and its replies back to the client.

mod backend_socket;
mod flows;
mod serve;
mod socket;

pub(crate) use serve::{FlowLimits, serve};
