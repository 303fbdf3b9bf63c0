//! Waits until files and folders are on their disk.
//!
//! On macOS, the standard library syncs with `F_FULLFSYNC`, which also empties the cache of the drive. Some file systems
//! lack that call, such as SMB shares, so they get a plain `fsync` instead. No other failure is tried again, because the
//! system reports lost data only once, and a second sync would succeed.

use std::fs::File;
use std::io::{self, ErrorKind};
use std::path::Path;

use super::files::open_folder;

/// Syncs the content and the attributes of a file.
pub(crate) fn sync_file(file: &File) -> io::Result<()> {
    or_plain(file.sync_all(), file)
}

/// Syncs the content of a file, and only the attributes that are needed to read it.
pub(crate) fn sync_content(file: &File) -> io::Result<()> {
    or_plain(file.sync_data(), file)
}

/// Syncs a folder, so that new and renamed files in it still have their names after a power cut. Some network file
/// systems only sync files, which is no error.
pub(crate) fn sync_folder(path: &Path) -> io::Result<()> {
    match open_folder(path).and_then(|folder| sync_file(&folder)) {
        // A shared folder of Windows may take new files, and yet deny the access that this needs.
        Err(error) if cfg!(windows) && error.kind() == ErrorKind::PermissionDenied => Ok(()),
        synced => if_supported(synced),
    }
}

/// Returns the result of a sync, but ignores the error of a file system that doesn't support it.
pub(crate) fn if_supported(synced: io::Result<()>) -> io::Result<()> {
    match synced {
        Err(error) if is_unsupported(&error) => Ok(()),
        synced => synced,
    }
}

/// Returns the result of a sync, or that of a plain `fsync` if the first call is unsupported. Windows has only one call.
fn or_plain(synced: io::Result<()>, _file: &File) -> io::Result<()> {
    #[cfg(unix)]
    if synced.as_ref().is_err_and(is_unsupported) {
        return Ok(rustix::io::retry_on_intr(|| rustix::fs::fsync(_file))?);
    }
    synced
}

fn is_unsupported(error: &io::Error) -> bool {
    const NUMBERS: [i32; 2] = cfg_select! {
        // On macOS, ENOTSUP differs from EOPNOTSUPP, and a file system may reject `F_FULLFSYNC` as an unknown ioctl.
        unix => [rustix::io::Errno::NOTSUP.raw_os_error(), rustix::io::Errno::NOTTY.raw_os_error()],
        // These are ERROR_INVALID_FUNCTION and _NOT_SUPPORTED.
        windows => [1, 50],
    };
    matches!(error.kind(), ErrorKind::InvalidInput | ErrorKind::Unsupported)
        || error.raw_os_error().is_some_and(|number| NUMBERS.contains(&number))
}

#[cfg(test)]
#[cfg(unix)]
mod tests {
    use std::os::fd::OwnedFd;

    use rustix::io::Errno;

    use super::*;

    #[test]
    fn only_a_missing_call_is_replaced_or_excused() {
        let file = tempfile::tempfile().unwrap();
        for missing in [Errno::NOTSUP, Errno::OPNOTSUPP, Errno::NOTTY, Errno::INVAL, Errno::NOSYS] {
            or_plain(Err(missing.into()), &file).unwrap();
            if_supported(Err(missing.into())).unwrap();
        }
        for failure in [Errno::IO, Errno::NOSPC, Errno::DQUOT, Errno::ROFS, Errno::STALE, Errno::ACCESS] {
            let error = if_supported(or_plain(Err(failure.into()), &file)).unwrap_err();
            assert_eq!(Errno::from_io_error(&error), Some(failure));
        }
    }

    #[test]
    fn a_failure_of_the_plain_sync_is_reported() {
        let pipe = File::from(OwnedFd::from(io::pipe().unwrap().1));
        let error = or_plain(Err(Errno::NOTTY.into()), &pipe).unwrap_err();
        assert_eq!(Errno::from_io_error(&error), rustix::fs::fsync(&pipe).err());
    }
}
