//! Conversion of networks.

use model::{Attachment, Ipam, IpamPool, Network, NetworkSpec};

messages! {
    Network { id, meta, spec, subnet, vni, last_address, attachments }
    Attachment { id, node, container, address, names }
    NetworkSpec { name, labels, driver, driver_opts, internal, attachable, ingress, ipam, config_from }
    Ipam { driver, options, pools }
    IpamPool { subnet, range, gateway, auxiliary }
}
