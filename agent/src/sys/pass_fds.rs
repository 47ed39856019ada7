//! Parks file descriptors in socket pairs, and creates sealed in-memory files.

use std::fs::File;
use std::io::{self, IoSlice, IoSliceMut, Write};
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd, RawFd};

use nix::fcntl::{FcntlArg, OFlag, SealFlag, fcntl};
use nix::sys::memfd::{MFdFlags, memfd_create};
use nix::sys::socket::{
    AddressFamily, ControlMessage, ControlMessageOwned, MsgFlags, SockFlag, SockType, recvmsg,
    sendmsg, socketpair,
};

/// The maximum number of descriptors in one message (the kernel's `SCM_MAX_FD`).
const PER_MESSAGE_MAX: usize = 253;
/// The maximum number of descriptors in one socket pair. The default buffer fits 278 messages.
const PER_PAIR_MAX: usize = 50_000;

/// Sends copies of the descriptors into socket pairs, and returns both ends of each pair. The
/// copies stay open until they are received or the receiving end is fully closed.
///
/// `label` identifies this set of descriptors.
///
/// Closing the sending end would make the receiving end hang up, and systemd before version 246
/// discards a stored descriptor that hangs up.
///
/// # Errors
/// Fails if a socket pair cannot be created or a message cannot be sent.
pub fn park(fds: &[RawFd], label: u64) -> io::Result<Vec<OwnedFd>> {
    let mut ends = Vec::new();
    let mut first_index = 0u32;
    for pair_fds in fds.chunks(PER_PAIR_MAX) {
        let flags = SockFlag::SOCK_CLOEXEC | SockFlag::SOCK_NONBLOCK;
        let (sender, receiver) = socketpair(AddressFamily::Unix, SockType::SeqPacket, None, flags)?;
        for message in pair_fds.chunks(PER_MESSAGE_MAX) {
            let header = [&first_index.to_be_bytes()[..], &label.to_be_bytes()].concat();
            let rights = [ControlMessage::ScmRights(message)];
            let bytes = [IoSlice::new(&header)];
            sendmsg::<()>(sender.as_raw_fd(), &bytes, &rights, MsgFlags::empty(), None)?;
            first_index += message.len() as u32;
        }
        ends.extend([sender, receiver]);
    }
    Ok(ends)
}

/// Retrieves the descriptors stored by [`park`] in their original order. `ends` may be in any
/// order. Each descriptor comes with its label.
///
/// # Errors
/// Fails if a message cannot be received or there is a gap in the sequence.
pub fn unpark(ends: &[OwnedFd]) -> io::Result<Vec<(u64, OwnedFd)>> {
    let mut messages = Vec::new();
    for end in ends {
        fcntl(end, FcntlArg::F_SETFL(OFlag::O_NONBLOCK))?;
        loop {
            let mut header = [0; 12];
            match receive(end, &mut header) {
                Ok((0, _)) => break,
                Ok((_, fds)) => {
                    let [a, b, c, d, label @ ..] = header;
                    let first_index = u32::from_be_bytes([a, b, c, d]) as usize;
                    messages.push((first_index, u64::from_be_bytes(label), fds));
                }
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => break,
                Err(error) => return Err(error),
            }
        }
    }

    messages.sort_by_key(|(first_index, ..)| *first_index);
    let mut received = Vec::new();
    for (first_index, label, fds) in messages {
        if first_index != received.len() {
            return Err(io::Error::other(format!("descriptor {} is missing", received.len())));
        }
        received.extend(fds.into_iter().map(|fd| (label, fd)));
    }
    Ok(received)
}

/// Receives one message, and returns its length and the attached descriptors.
///
/// # Errors
/// Returns any error from `recvmsg`.
pub fn receive(socket: &OwnedFd, bytes: &mut [u8]) -> io::Result<(usize, Vec<OwnedFd>)> {
    let mut control = nix::cmsg_space!([RawFd; PER_MESSAGE_MAX]);
    let mut buffers = [IoSliceMut::new(bytes)];
    let flags = MsgFlags::MSG_CMSG_CLOEXEC;
    let message = recvmsg::<()>(socket.as_raw_fd(), &mut buffers, Some(&mut control), flags)?;
    let mut fds = Vec::new();
    for control in message.cmsgs()? {
        if let ControlMessageOwned::ScmRights(raw) = control {
            // SAFETY: the kernel just opened these descriptors, so they have no other owner.
            fds.extend(raw.into_iter().map(|fd| unsafe { OwnedFd::from_raw_fd(fd) }));
        }
    }
    Ok((message.bytes, fds))
}

/// Creates an anonymous in-memory file that contains `bytes` and is sealed against changes.
///
/// # Errors
/// Fails if the process is out of memory or file descriptors.
pub fn sealed_file(name: &str, bytes: &[u8]) -> io::Result<File> {
    let flags = MFdFlags::MFD_CLOEXEC | MFdFlags::MFD_ALLOW_SEALING;
    let mut file = File::from(memfd_create(name, flags)?);
    file.write_all(bytes)?;
    let seals = SealFlag::F_SEAL_WRITE | SealFlag::F_SEAL_SHRINK | SealFlag::F_SEAL_GROW;
    fcntl(&file, FcntlArg::F_ADD_SEALS(seals | SealFlag::F_SEAL_SEAL))?;
    Ok(file)
}

#[cfg(test)]
mod tests {
    use std::io::Read;
    use std::os::unix::net::UnixStream;

    use super::*;

    #[test]
    fn descriptors_keep_their_order_and_their_bytes_over_several_messages() {
        let (mut theirs, ours) = UnixStream::pair().unwrap();
        let null = File::open("/dev/null").unwrap();
        let mut fds = vec![null.as_raw_fd(); PER_MESSAGE_MAX + 2];
        fds[PER_MESSAGE_MAX] = ours.as_raw_fd();
        let ends = park(&fds, 7).unwrap();
        drop(ours);
        theirs.write_all(b"meanwhile").unwrap();
        drop(theirs);
        let mut taken = unpark(&ends).unwrap();
        assert_eq!(taken.len(), fds.len());
        assert!(taken.iter().all(|(label, _)| *label == 7));
        let mut text = String::new();
        UnixStream::from(taken.remove(PER_MESSAGE_MAX).1).read_to_string(&mut text).unwrap();
        assert_eq!(text, "meanwhile");
        assert!(unpark(&ends).unwrap().is_empty(), "descriptors can be retrieved only once");
    }

    #[test]
    fn no_end_hangs_up() {
        use std::os::fd::AsFd;

        use nix::poll::{PollFd, PollFlags, PollTimeout, poll};

        let null = File::open("/dev/null").unwrap();
        for end in &park(&[null.as_raw_fd()], 0).unwrap() {
            let mut polled = [PollFd::new(end.as_fd(), PollFlags::empty())];
            assert_eq!(poll(&mut polled, PollTimeout::ZERO), Ok(0));
        }
    }

    #[test]
    fn a_sealed_file_cannot_be_changed() {
        let mut file = sealed_file("test", b"state").unwrap();
        assert!(file.write_all(b"more").is_err());
        assert!(file.set_len(0).is_err());
    }
}
