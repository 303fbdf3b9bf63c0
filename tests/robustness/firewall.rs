//! Gives each member an IP address of its own, and cuts the links between members and those to other machines. The firewall
//! knows a member's packets by the group of its process, so clients still reach all members.
//! The test runs in a network namespace of its own, and leaves the machine's firewall alone.

use std::net::Ipv4Addr;
use std::process::Command;

use crate::abilities::skip;

/// This variable is set in the namespace.
const INSIDE: &str = "ROBUSTNESS_IN_OWN_NETWORK";

pub(crate) fn is_in_own_network() -> bool {
    std::env::var_os(INSIDE).is_some()
}

/// Runs `test` again in a new network namespace, with further `variables`.
pub(crate) fn repeat_in_own_network<'v>(test: &str, variables: impl IntoIterator<Item = (&'v str, String)>) {
    let in_namespace = |script: &str| {
        let mut command = Command::new("unshare");
        command.args(["--net", "sh", "-c", &format!("ip link set lo up && {script}"), "sh"]);
        command
    };
    if !in_namespace("nft add table ip trial").output().is_ok_and(|output| output.status.success()) {
        return skip(test, "a network with a firewall needs root, ip and nft");
    }
    let mut command = in_namespace("exec \"$@\"");
    command.arg(std::env::current_exe().expect("a path of this program")).args(["--exact", test, "--nocapture"]);
    assert!(command.env(INSIDE, "1").envs(variables).status().expect("unshare starts").success());
}

/// Creates the rules that all seeds share. Packets vanish on arrival, because the sender would notice an earlier drop.
pub(crate) fn set_up() {
    nft("table ip lan {
        set cuts { type gid . inet_service; }
        set dark { type ipv4_addr; }
        set rejecting { type ipv4_addr; }
        map members { type gid : ipv4_addr; }
        map zones { typeof meta skgid : ct zone; }
        chain apart { type filter hook output priority raw; ct original zone set meta skgid map @zones; }
        chain source { type nat hook postrouting priority 100; ip daddr 127.77.0.0/16 snat to meta skgid map @members; }
        chain leaving { type filter hook output priority 0; meta skgid . tcp dport @cuts meta mark set 1; }
        chain refusing { type filter hook output priority 0; ip daddr @rejecting tcp flags syn / syn,ack reject; }
        chain arriving { type filter hook input priority 0; meta mark 1 drop; ip saddr @dark drop; }
        chain sent { type filter hook postrouting priority 0; ip daddr @dark drop; }
    }");
}

/// Returns the address of the member with this port. From now on, its connections to other members come from there.
pub(crate) fn add_member(port: u16) -> Ipv4Addr {
    let [high, low] = port.to_be_bytes();
    let address = Ipv4Addr::new(127, 77, high, low);
    // Without a zone for each member, a client with the same port as an earlier connection would inherit its address.
    nft(&format!(
        "add element ip lan members {{ {port} : {address} }}; add element ip lan zones {{ {port} : {port} }}"
    ));
    address
}

/// Cuts or mends the connections that one member makes to another. The group of a member has the number of its port.
pub(crate) fn set_cut(from_port: u16, to_port: u16, is_cut: bool) {
    nft(&format!("{} element ip lan cuts {{ {from_port} . {to_port} }}", if is_cut { "add" } else { "delete" }));
}

/// Drops all packets from and to a machine, or lets them pass again.
pub(crate) fn set_dark(machine: Ipv4Addr, is_dark: bool) {
    nft(&format!("{} element ip lan dark {{ {machine} }}", if is_dark { "add" } else { "delete" }));
}

/// Lets a machine reject new connections to it, or accept them again.
pub(crate) fn set_rejecting(machine: Ipv4Addr, rejects: bool) {
    nft(&format!("{} element ip lan rejecting {{ {machine} }}", if rejects { "add" } else { "delete" }));
}

fn nft(script: &str) {
    assert!(is_in_own_network());
    let output = Command::new("nft").arg(script).output().expect("nft starts");
    assert!(output.status.success(), "{script}: {}", String::from_utf8_lossy(&output.stderr));
}
