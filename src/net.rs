//! Accepts connections and shares the resources of the node among them, for every protocol.
//!
//! A [`server::Server`] listens on one port. It lets `greeting` tell what each new connection speaks, `proxy` find its
//! client and [`tls`] decrypt it. Then it hands it to the protocol together with a [`conn::Conn`], which records its
//! phase. The memory for requests and answers comes from one `budget` for all ports. Slow work runs in a
//! [`work_queue`]. On a node that a test owns, `faulty` lets connections hang, lag or end.
//!
//! No client may shut out the others. When a resource runs out, the address that uses most of it gives some back.

pub(crate) mod budget;
pub(crate) mod conn;
pub(crate) mod connections;
pub(crate) mod entrances;
pub(crate) mod faulty;
mod greeting;
pub(crate) mod proxy;
pub(crate) mod server;
pub(crate) mod tls;
pub(crate) mod turns;
pub(crate) mod work_queue;
