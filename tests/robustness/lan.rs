//! Gives some clients of a single node machines of their own, which can die, and lets the node lose its network.
//!
//! Such a machine is a network namespace with a cable to that of the node. A client's thread moves there. The firewall
//! drops all packets of a machine that is off or out of reach, so the node gets neither a FIN nor a reset.

use std::io::Read;
use std::net::Ipv4Addr;
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU8, Ordering::Relaxed};

use parking_lot::RwLock;

use crate::firewall;

/// The first machine dies in some seeds. The second one never does, but its link fails.
pub(crate) const MACHINES: usize = 2;

/// What a client has to know of the faults of its machine.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub(crate) struct State {
    pub(crate) is_off: bool,
    pub(crate) is_unreachable: bool,
    pub(crate) is_unlinked: bool,
    pub(crate) rejects: bool,
    /// How often the machine has started again, and how often its connections were cut.
    pub(crate) boots: u32,
    pub(crate) cuts: u32,
}

impl State {
    pub(crate) fn is_dark(self) -> bool {
        self.is_off || self.is_unreachable || self.is_unlinked
    }
}

pub(crate) struct RemoteMachine {
    holder: Child,
    number: u8,
    /// A client reads this throughout a request. So no fault leaves one half sent, to arrive when the cable is back.
    pub(crate) state: RwLock<State>,
}

impl RemoteMachine {
    pub(crate) fn new() -> Self {
        static NEXT: AtomicU8 = AtomicU8::new(0);
        assert!(firewall::is_in_own_network());
        let mut unshare = Command::new("unshare");
        unshare.args(["--net", "sh", "-c", "echo && exec cat"]).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut holder = unshare.spawn().expect("unshare starts");
        holder.stdout.as_mut().expect("a pipe").read_exact(&mut [0]).expect("a network namespace");
        let machine = Self { holder, number: NEXT.fetch_add(1, Relaxed), state: RwLock::default() };
        let [gateway, own, hidden] = [machine.gateway(), machine.address(true), machine.address(false)];
        let pid = machine.holder.id();
        let script = format!(
            "ip link add lan{pid} type veth peer name eth0 netns {pid} && ip addr add {gateway}/24 dev lan{pid} &&
             ip link set lan{pid} up && nsenter --target {pid} --net sh -c \
             'ip addr add {own}/24 dev eth0 && ip addr add {hidden}/32 dev eth0 && ip link set eth0 up'"
        );
        assert!(Command::new("sh").args(["-c", &script]).status().expect("a shell").success(), "{script}");
        machine
    }

    /// Returns the address at which this machine reaches the node.
    pub(crate) fn gateway(&self) -> Ipv4Addr {
        Ipv4Addr::new(10, 77, self.number, 1)
    }

    /// Returns the address from which its clients connect, or else one that the node has no route to, as behind NAT.
    pub(crate) fn address(&self, is_reachable: bool) -> Ipv4Addr {
        Ipv4Addr::new(10, if is_reachable { 77 } else { 78 }, self.number, 2)
    }

    /// Moves the calling thread to this machine.
    pub(crate) fn enter(&self) {
        #[cfg(target_os = "linux")]
        {
            let namespace = std::fs::File::open(format!("/proc/{}/ns/net", self.holder.id())).expect("a namespace");
            rustix::thread::move_into_link_name_space(std::os::fd::AsFd::as_fd(&namespace), None).expect("root");
        }
    }

    /// Changes the state while no request is under way, and lets the firewall follow. Returns the old and the new state.
    pub(crate) fn change(&self, change: impl FnOnce(&mut State)) -> [State; 2] {
        let mut state = self.state.write();
        let before = *state;
        change(&mut state);
        if state.is_dark() != before.is_dark() {
            firewall::set_dark(self.address(true), state.is_dark());
        }
        if state.rejects != before.rejects {
            firewall::set_rejecting(self.address(true), state.rejects);
        }
        [before, *state]
    }
}

impl Drop for RemoteMachine {
    fn drop(&mut self) {
        self.change(|state| *state = State::default());
        drop(self.holder.stdin.take());
        let _ = self.holder.wait();
    }
}
