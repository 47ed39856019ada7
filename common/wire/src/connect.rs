//! Encodes and decodes the session handshake. Its two messages have no request or reply header.

use crate::jute::{Reader, Result, Writer};

/// The length of a session password.
pub const PASSWORD_BYTES: usize = 16;

/// The first message that a client sends, which creates or resumes a session.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConnectRequest<'a> {
    /// The protocol version. Clients send 0, and servers ignore it.
    pub protocol_version: i32,
    /// The newest zxid that the client has seen; a server with an older zxid must not serve the
    /// client.
    pub last_zxid_seen: i64,
    /// The session timeout that the client requests.
    pub timeout_ms: i32,
    /// The ID of the session to resume, or 0 to create a session.
    pub session_id: i64,
    /// The password of the session to resume. It is ignored for a new session.
    pub password: Option<&'a [u8]>,
    /// Whether the client accepts a read-only server. `None` for old clients, which do not send the
    /// field.
    pub read_only: Option<bool>,
}

impl<'a> ConnectRequest<'a> {
    /// Decodes a request, with or without the trailing read-only flag.
    pub fn decode(reader: &mut Reader<'a>) -> Result<ConnectRequest<'a>> {
        Ok(ConnectRequest {
            protocol_version: reader.int("ConnectRequest.protocolVersion")?,
            last_zxid_seen: reader.long("ConnectRequest.lastZxidSeen")?,
            timeout_ms: reader.int("ConnectRequest.timeOut")?,
            session_id: reader.long("ConnectRequest.sessionId")?,
            password: reader.buffer("ConnectRequest.passwd")?,
            read_only: reader.boolean("ConnectRequest.readOnly").ok(),
        })
    }

    /// Encodes the request, omitting the read-only flag if it is `None`.
    pub fn encode(&self, out: &mut Vec<u8>) {
        out.put_int(self.protocol_version);
        out.put_long(self.last_zxid_seen);
        out.put_int(self.timeout_ms);
        out.put_long(self.session_id);
        out.put_buffer(self.password);
        if let Some(read_only) = self.read_only {
            out.put_boolean(read_only);
        }
    }
}

/// The server's reply to a [`ConnectRequest`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConnectResponse {
    /// The protocol version, which is always 0.
    pub protocol_version: i32,
    /// The negotiated session timeout, or 0 if the session was refused.
    pub timeout_ms: i32,
    /// The session ID, or 0 if the session was refused.
    pub session_id: i64,
    /// The session password, or all zeros if the session was refused.
    pub password: Vec<u8>,
    /// Whether the server is read-only. The flag is sent only if the request included one.
    pub read_only: Option<bool>,
}

impl ConnectResponse {
    /// Decodes a response, with or without the trailing read-only flag.
    pub fn decode(reader: &mut Reader<'_>) -> Result<ConnectResponse> {
        Ok(ConnectResponse {
            protocol_version: reader.int("ConnectResponse.protocolVersion")?,
            timeout_ms: reader.int("ConnectResponse.timeOut")?,
            session_id: reader.long("ConnectResponse.sessionId")?,
            password: reader.buffer("ConnectResponse.passwd")?.unwrap_or(&[]).to_vec(),
            read_only: reader.boolean("ConnectResponse.readOnly").ok(),
        })
    }

    /// Encodes the response, omitting the read-only flag if it is `None`.
    pub fn encode(&self, out: &mut Vec<u8>) {
        out.put_int(self.protocol_version);
        out.put_int(self.timeout_ms);
        out.put_long(self.session_id);
        out.put_buffer(Some(&self.password));
        if let Some(read_only) = self.read_only {
            out.put_boolean(read_only);
        }
    }
}

/// Derives a session's password from its ID as ZooKeeper does, so that sessions survive a
/// migration.
///
/// ZooKeeper seeds `java.util.Random` with `id ^ 0xB3415C00`. Anyone who knows the ID can compute
/// the result, so it is a checksum rather than a secret.
pub fn session_password(session_id: i64) -> [u8; PASSWORD_BYTES] {
    const MULTIPLIER: u64 = 0x5_DEEC_E66D;
    const MASK: u64 = (1 << 48) - 1;
    let mut state = ((session_id as u64) ^ 0xB341_5C00 ^ MULTIPLIER) & MASK;
    let mut password = [0u8; PASSWORD_BYTES];
    for word in password.as_chunks_mut().0 {
        state = (state.wrapping_mul(MULTIPLIER).wrapping_add(0xB)) & MASK;
        *word = ((state >> 16) as u32).to_le_bytes();
    }
    password
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hex(bytes: &[u8]) -> String {
        bytes.iter().map(|b| format!("{b:02x}")).collect()
    }

    #[test]
    fn passwords_match_zookeeper() {
        for (id, password) in [
            (0x1, "054cc74a37327db215e702e20c73f005"),
            (0x0100_0000_0000_0001, "054cc74a37327db215e702e20c73f005"),
            (0x0100_0000_0000_0000, "f22acd4a97e69d6d20a49bb638eadb38"),
            (0x0100_0001_2345_abcd, "251813360d1e8504219c31bb3837bea4"),
            (-1, "20f62cb5648dc2d771471c8a2486a9ee"),
            (0x0100_00A1_B2C3_0000, "1f00d00ac018d54595d5f8280917d5b2"),
            (0x2FF0_1234_5678_0000, "fae18b1fff04a3066806fbaee07225b6"),
        ] {
            assert_eq!(hex(&session_password(id)), password, "{id:#x}");
        }
    }

    #[test]
    fn both_forms_of_the_handshake() {
        for (read_only, bytes) in [(None, 44), (Some(true), 45)] {
            let request = ConnectRequest {
                protocol_version: 0,
                last_zxid_seen: 7,
                timeout_ms: 30_000,
                session_id: 5,
                password: Some(&[1; 16]),
                read_only,
            };
            let mut out = Vec::new();
            request.encode(&mut out);
            assert_eq!(out.len(), bytes);
            assert_eq!(ConnectRequest::decode(&mut Reader::new(&out)), Ok(request));
        }
    }
}
