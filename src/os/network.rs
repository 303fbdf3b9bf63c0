//! Binds ports, names the host and its addresses, and tells which errors of a socket are this machine's own.

use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use socket2::Socket;

/// The addresses of the network interfaces are read again after this time.
const INTERFACES_AGE: Duration = Duration::from_millis(250);

/// The addresses of this machine's network interfaces, for a caller that asks too often to read them each time. Binding a
/// socket would be no test, because a machine may allow that for any address.
#[derive(Debug, Default)]
pub(crate) struct Interfaces(Mutex<Option<(Instant, Arc<[IpAddr]>)>>);

impl Interfaces {
    /// The list is empty if the system doesn't tell.
    pub(crate) fn addresses(&self) -> Arc<[IpAddr]> {
        let mut known = self.0.lock();
        if let Some((read, addresses)) = &*known
            && read.elapsed() < INTERFACES_AGE
        {
            return Arc::clone(addresses);
        }
        let addresses: Arc<[_]> = if_addrs::get_if_addrs().into_iter().flatten().map(|one| one.ip()).collect();
        *known = Some((Instant::now(), Arc::clone(&addresses)));
        addresses
    }
}

/// Lets `socket` and its connections share their port with connections that are still closing. Windows always allows
/// that, and with this option it would let two nodes listen on one port.
pub(crate) fn share_with_closing(socket: &Socket) -> io::Result<()> {
    if cfg!(windows) { Ok(()) } else { socket.set_reuse_address(true) }
}

/// Returns the name of this machine. In Kubernetes this is the name of the pod.
pub(crate) fn host_name() -> Option<String> {
    #[cfg(windows)]
    use winapi_util::sysinfo::{ComputerNameKind, get_computer_name};
    let name = cfg_select! {
        unix => rustix::system::uname().nodename().to_str().ok()?.to_owned(),
        windows => get_computer_name(ComputerNameKind::PhysicalDnsHostname).ok()?.into_string().ok()?,
    };
    Some(name.trim().to_owned()).filter(|name| !name.is_empty())
}

/// Whether `error` says that this machine has no handle or no memory for a socket.
pub(crate) fn is_shortage(error: &io::Error) -> bool {
    const NUMBERS: &[i32] = cfg_select! {
        // These are ENFILE, EMFILE and ENOBUFS.
        target_os = "linux" => &[23, 24, 105],
        unix => &[23, 24, 55],
        // These are ERROR_TOO_MANY_OPEN_FILES, ERROR_NO_SYSTEM_RESOURCES, WSAEMFILE and WSAENOBUFS.
        windows => &[4, 1450, 10024, 10055],
    };
    error.kind() == io::ErrorKind::OutOfMemory || error.raw_os_error().is_some_and(|number| NUMBERS.contains(&number))
}

/// Whether this machine can't open the sockets for a look-up now.
pub(crate) fn has_shortage() -> bool {
    let opened = cfg_select! {
        unix => std::os::unix::net::UnixDatagram::pair(),
        windows => Socket::new(socket2::Domain::IPV4, socket2::Type::DGRAM, None),
    };
    opened.is_err_and(|error| is_shortage(&error))
}

/// Returns the names of this machine in lower case, where its node is listed as `listed`. No website can have such a name.
pub(crate) fn own_names(listed: &str) -> Vec<String> {
    let host = host_name().unwrap_or_default();
    let short = host.split('.').next().unwrap_or_default();
    ["localhost", listed, &host, short, &format!("{short}.local")].map(str::to_ascii_lowercase).into()
}
