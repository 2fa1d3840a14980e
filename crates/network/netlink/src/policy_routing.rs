//! Policy routing of IPv4: rules, and routes in other tables than the main one.

use std::net::Ipv4Addr;

use rtnetlink::RouteMessageBuilder;
use rtnetlink::packet_core::{NLM_F_CREATE, NLM_F_EXCL, NLM_F_REPLACE};
use rtnetlink::packet_route::route::{RouteScope, RouteType};
use rtnetlink::packet_route::rule::{RuleAction, RuleAttribute, RuleMessage};
use rtnetlink::packet_route::{AddressFamily, RouteNetlinkMessage as Message};

use crate::route::{IgnoredError, list_request, list_routes};
use crate::{Batch, Error, Socket};

/// The packets that a rule applies to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Selector<'n> {
    /// Those received on the link with this name.
    InputLink(&'n str),
    /// Those whose mark has this value in the bits of the mask.
    Mark { value: u32, mask: u32 },
}

impl Batch {
    /// Adds a rule that looks packets up in a table, with the table's number as its priority; idempotent.
    pub fn add_rule(&mut self, selector: Selector<'_>, table: u8) {
        let mut rule = ipv4_rule();
        (rule.header.table, rule.header.action) = (table, RuleAction::ToTable);
        rule.attributes = match selector {
            Selector::InputLink(name) => vec![RuleAttribute::Iifname(name.to_owned())],
            Selector::Mark { value, mask } => vec![RuleAttribute::FwMark(value), RuleAttribute::FwMask(mask)],
        };
        rule.attributes.push(RuleAttribute::Priority(table.into()));
        self.push(
            "add a routing rule",
            NLM_F_CREATE | NLM_F_EXCL,
            IgnoredError::Exists,
            Message::NewRule(rule),
        );
    }

    /// Sets the default route of a table, through a gateway that need not be in a subnet of the link.
    pub fn add_onlink_default_route(&mut self, table: u8, link: u32, gateway: Ipv4Addr) {
        self.put_default_route(table, link, RouteMessageBuilder::<Ipv4Addr>::new().gateway(gateway).onlink());
    }

    /// Sets a default route of a table by which every address is one of this namespace.
    pub fn add_local_default_route(&mut self, table: u8, loopback: u32) {
        let route = RouteMessageBuilder::<Ipv4Addr>::new().kind(RouteType::Local).scope(RouteScope::Host);
        self.put_default_route(table, loopback, route);
    }

    fn put_default_route(&mut self, table: u8, link: u32, route: RouteMessageBuilder<Ipv4Addr>) {
        let message = Message::NewRoute(route.table_id(table.into()).output_interface(link).build());
        self.push(
            format!("add the route of table {table}"),
            NLM_F_CREATE | NLM_F_REPLACE,
            IgnoredError::None,
            message,
        );
    }
}

/// Returns `true` if a rule leads to a table.
pub fn has_rule(socket: &Socket, table: u8) -> Result<bool, Error> {
    const TABLE_OFFSET: usize = 4;
    let mut is_found = false;
    let result = socket.list(list_request(Message::GetRule(ipv4_rule())), |_, payload| {
        is_found |= payload.get(TABLE_OFFSET) == Some(&table);
    });
    result.map(|()| is_found).map_err(Error::during("list the routing rules"))
}

/// Returns `true` if a table has a default route.
pub fn has_default_route(socket: &Socket, table: u8) -> Result<bool, Error> {
    Ok(list_routes(socket, |found, _| found == table)?.iter().any(|route| route.net.prefix() == 0))
}

fn ipv4_rule() -> RuleMessage {
    let mut rule = RuleMessage::default();
    rule.header.family = AddressFamily::Inet;
    rule
}
