//! A server that sends arbitrary bytes, for testing that clients tolerate invalid responses.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::time::Duration;

use crate::ports::free_address;
use crate::rng::Rng;

/// Starts a server that responds randomly, and returns its address.
///
/// Each connection receives nothing, garbage, or a valid handshake followed by garbage. The bytes
/// are sent in small chunks with occasional delays, and the connection is then closed.
pub fn start_hostile(seed: u64) -> SocketAddr {
    let listener = TcpListener::bind(free_address()).expect("cannot bind a loopback port");
    let address = listener.local_addr().unwrap();
    std::thread::spawn(move || {
        let mut rng = Rng::new(seed);
        for stream in listener.incoming() {
            let Ok(stream) = stream else { return };
            let seed = rng.next_u64();
            std::thread::spawn(move || send_garbage(stream, seed));
        }
    });
    address
}

fn send_garbage(mut stream: TcpStream, seed: u64) {
    let mut rng = Rng::new(seed);
    let mut request = [0u8; 4096];
    let _ = stream.set_read_timeout(Some(Duration::from_millis(100)));
    let _ = stream.read(&mut request);

    let mut bytes = Vec::new();
    if rng.below(4) > 0 {
        // Start with a valid handshake, so that the client parses the bytes that follow.
        bytes.extend_from_slice(&37u32.to_be_bytes());
        bytes.extend_from_slice(&[0, 0, 0, 0, 0, 0, 1, 0x90, 0, 0, 0, 0, 0, 0, 0, 7]);
        bytes.extend_from_slice(&16u32.to_be_bytes());
        bytes.extend_from_slice(&[1; 17]);
    }

    for _ in 0..rng.below(40) {
        match rng.below(4) {
            0 => bytes.extend((0..rng.below(64)).map(|_| rng.next_u64() as u8)),
            kind => {
                // Send a frame with a plausible xid, such as that of a request, a watch event or a
                // ping.
                let xid = [1i32, 2, -1, -2, -4, -8][rng.below(6)] + (kind == 3) as i32;
                let length = 16 + rng.below(80) as u32;
                bytes.extend_from_slice(&length.to_be_bytes());
                bytes.extend_from_slice(&xid.to_be_bytes());
                bytes.extend_from_slice(&[0, 0, 0, 0, 0, 0, 0, 9, 0, 0, 0, 0]);
                bytes.extend((16..length).map(|_| rng.below(3) as u8));
            }
        }
    }

    for chunk in bytes.chunks(1 + rng.below(60)) {
        if stream.write_all(chunk).is_err() {
            return;
        }
        if rng.below(20) == 0 {
            std::thread::sleep(Duration::from_millis(rng.below(30) as u64));
        }
    }
    std::thread::sleep(Duration::from_millis(rng.below(200) as u64));
}
