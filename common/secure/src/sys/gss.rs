//! Safe wrappers around the GSSAPI functions of MIT Kerberos.
//!
//! The library is loaded at run time, so it is required only if Kerberos is configured. It is never
//! unloaded, because it keeps thread-local data. Its objects can move between threads but must not
//! be used concurrently, which ownership and `&mut` enforce. Calls may read files or contact a KDC,
//! so they can block for seconds. Errors contain the library's own messages.

use std::ffi::{CStr, CString, c_int};
use std::ptr::{null, null_mut};
use std::sync::OnceLock;

use super::bindings::{
    GssBuffer, GssFunctions, GssHandle, GssOid, KeyValuePair, KeyValueSet, OidSet,
};
use super::error::GssError;

/// The OID of Kerberos 5, the only mechanism in use (1.2.840.113554.1.2.2).
const KERBEROS: &[u8] = b"\x2a\x86\x48\x86\xf7\x12\x01\x02\x02";
/// The OID of the name type `service/host@REALM` (1.2.840.113554.1.2.2.1).
const PRINCIPAL: &[u8] = b"\x2a\x86\x48\x86\xf7\x12\x01\x02\x02\x01";
/// The OID of the name type `service@host` (1.2.840.113554.1.2.1.4).
const HOST_BASED: &[u8] = b"\x2a\x86\x48\x86\xf7\x12\x01\x02\x01\x04";

const INITIATE: c_int = 1;
const ACCEPT: c_int = 2;
/// The context flags that Java requests: replay detection, sequencing, confidentiality and
/// integrity.
const FLAGS: u32 = 4 | 8 | 16 | 32;
const CONTINUE_NEEDED: u32 = 1;
/// The bits of a major status that indicate an error. The remaining bits are informational.
const ERROR_MASK: u32 = 0xffff_0000;
/// The status type of generic GSSAPI codes, as opposed to mechanism-specific codes.
const GENERAL_STATUS: c_int = 1;
const MECHANISM_STATUS: c_int = 2;
/// The maximum number of message lines that are read for one status. Most have only one.
const STATUS_LINES_MAX: usize = 8;

/// A handle to the loaded GSSAPI library.
#[derive(Clone, Copy, Debug)]
pub struct GssLibrary {
    functions: &'static GssFunctions,
}

impl GssLibrary {
    /// Loads the library unless it is already loaded. Errors come from the dynamic loader.
    pub fn load() -> Result<GssLibrary, GssError> {
        static FUNCTIONS: OnceLock<GssFunctions> = OnceLock::new();
        if let Some(functions) = FUNCTIONS.get() {
            return Ok(GssLibrary { functions });
        }
        let functions = GssFunctions::load()?;
        Ok(GssLibrary { functions: FUNCTIONS.get_or_init(|| functions) })
    }

    /// Imports a name of the form `service/host@REALM`. If the realm is omitted, the default
    /// applies.
    pub fn principal(self, text: &str) -> Result<GssName, GssError> {
        self.import_name(text, PRINCIPAL)
    }

    /// Imports the name of a service on a host. The library canonicalizes the host as `krb5.conf`
    /// specifies, which may involve DNS lookups.
    pub fn host_based_service(self, service: &str, host: &str) -> Result<GssName, GssError> {
        self.import_name(&format!("{service}@{host}"), HOST_BASED)
    }

    fn import_name(self, text: &str, kind: &[u8]) -> Result<GssName, GssError> {
        let mut name = GssName { library: self, raw: null_mut() };
        let mut minor = 0;
        // SAFETY: `text` and `kind` outlive the call, which only reads them. `name` takes ownership
        // of the result.
        let major = unsafe {
            (self.functions.import)(&mut minor, &input(text.as_bytes()), &oid(kind), &mut name.raw)
        };
        self.check(major, minor).map(|()| name)
    }

    /// Looks up a host in the `[domain_realm]` section of `krb5.conf`. Returns an empty string if
    /// there is no mapping.
    pub fn realm_of(self, host: &str) -> Result<String, GssError> {
        self.functions.realms.host_realm(host)
    }

    /// Acquires a credential for accepting clients. It uses the keytab's entries for `name`, or all
    /// entries if `name` is `None`.
    ///
    /// The replay cache is kept in memory, which requires MIT Kerberos 1.18 or later. Older
    /// versions use their default cache file.
    pub fn acceptor(self, name: Option<&GssName>, keytab: &str) -> Result<GssCredential, GssError> {
        let keytab = (c"keytab", keytab);
        if let Some(cache) = super::replay_cache::cache()
            && let Ok(credential) = self.credential(name, ACCEPT, &[keytab, (c"rcache", cache)])
        {
            return Ok(credential);
        }
        self.credential(name, ACCEPT, &[keytab])
    }

    /// Acquires a client credential from the user's ticket cache or from a keytab. Tickets obtained
    /// with a keytab are stored in the in-memory cache named `cache`.
    pub fn initiator(
        self,
        name: Option<&GssName>,
        keytab: Option<&str>,
        cache: &str,
    ) -> Result<GssCredential, GssError> {
        match keytab {
            None => self.credential(name, INITIATE, &[]),
            Some(keytab) => {
                let cache = format!("MEMORY:{cache}");
                self.credential(name, INITIATE, &[(c"client_keytab", keytab), (c"ccache", &cache)])
            }
        }
    }

    fn credential(
        self,
        name: Option<&GssName>,
        usage: c_int,
        store: &[(&CStr, &str)],
    ) -> Result<GssCredential, GssError> {
        let values: Result<Vec<CString>, _> =
            store.iter().map(|(_, value)| CString::new(*value)).collect();
        let values = values.map_err(|_| GssError::NullInFileName)?;
        let pairs = store.iter().zip(&values);
        let pairs: Vec<KeyValuePair> = pairs
            .map(|((key, _), value)| KeyValuePair { key: key.as_ptr(), value: value.as_ptr() })
            .collect();
        let store = KeyValueSet { count: pairs.len() as u32, elements: pairs.as_ptr() };
        let store = if pairs.is_empty() { null() } else { &raw const store };

        let kerberos = oid(KERBEROS);
        let mechanisms = OidSet { count: 1, elements: &kerberos };
        let name = name.map_or(null_mut(), |name| name.raw);
        let mut credential = GssCredential { library: self, raw: null_mut() };
        let mut minor = 0;
        // SAFETY: `name`, `mechanisms` and `store` outlive the call, which only reads them. The
        // last two outputs are optional and may be null. `credential` takes ownership of the
        // result.
        let major = unsafe {
            (self.functions.acquire)(
                &mut minor,
                name,
                u32::MAX,
                &mechanisms,
                usage,
                store,
                &mut credential.raw,
                null_mut(),
                null_mut(),
            )
        };
        self.check(major, minor).map(|()| credential)
    }

    /// Runs a call that allocates an output buffer, and returns its status and a copy of the
    /// output. The buffer is then released.
    fn output(self, call: impl FnOnce(&mut GssBuffer) -> u32) -> (u32, Vec<u8>) {
        let mut buffer = GssBuffer { length: 0, value: null_mut() };
        let major = call(&mut buffer);
        let mut bytes = Vec::new();
        if !buffer.value.is_null() {
            // SAFETY: the library set both fields, so `value` points to `length` valid bytes until
            // the buffer is released.
            let written = unsafe { std::slice::from_raw_parts(buffer.value.cast(), buffer.length) };
            bytes.extend_from_slice(written);
        }
        // SAFETY: the buffer was either filled by the library or is still empty, which is allowed.
        unsafe { (self.functions.release_buffer)(&mut 0, &mut buffer) };
        (major, bytes)
    }

    fn check(self, major: u32, minor: u32) -> Result<(), GssError> {
        if major & ERROR_MASK == 0 {
            return Ok(());
        }
        // Prefer the mechanism's message, which is more specific. A minor status of 0 means that
        // the error did not come from the mechanism.
        let text = if minor == 0 { String::new() } else { self.status(minor, MECHANISM_STATUS) };
        let message = if text.is_empty() { self.status(major, GENERAL_STATUS) } else { text };
        Err(GssError::Status(message))
    }

    fn status(self, status: u32, kind: c_int) -> String {
        let kerberos = oid(KERBEROS);
        let mut lines = Vec::new();
        let mut message_context = 0;
        while lines.len() < STATUS_LINES_MAX {
            let (major, line) = self.output(|buffer| {
                // SAFETY: every pointer refers to a value that outlives the call.
                unsafe {
                    let status_of = self.functions.status;
                    status_of(&mut 0, status, kind, &kerberos, &mut message_context, buffer)
                }
            });
            if major & ERROR_MASK != 0 {
                break;
            }
            // Sanitize the message, because it is logged and may contain names from the peer's
            // token.
            lines.push(String::from_utf8_lossy(&line).replace(char::is_control, "?"));
            if message_context == 0 {
                break;
            }
        }
        lines.join("; ")
    }
}

/// Wraps a slice in a buffer descriptor. The library must only read from it.
fn input(bytes: &[u8]) -> GssBuffer {
    GssBuffer { length: bytes.len(), value: bytes.as_ptr().cast_mut().cast() }
}

fn oid(elements: &[u8]) -> GssOid {
    GssOid { length: elements.len() as u32, elements: elements.as_ptr().cast() }
}

/// The name of a user or a service.
pub struct GssName {
    library: GssLibrary,
    raw: GssHandle,
}

// SAFETY: GSSAPI objects are not tied to the thread that created them.
unsafe impl Send for GssName {}

impl GssName {
    /// Returns the full principal, including the realm.
    pub fn text(&self) -> Result<String, GssError> {
        let functions = self.library.functions;
        let mut full = GssName { library: self.library, raw: null_mut() };
        let mut minor = 0;
        // SAFETY: both names and the mechanism outlive the call. `full` takes ownership of the
        // result.
        let major = unsafe {
            (functions.canonicalize)(&mut minor, self.raw, &oid(KERBEROS), &mut full.raw)
        };
        self.library.check(major, minor)?;

        // SAFETY: `full` is a valid name that outlives the call. The name type output may be null.
        let call = |text: &mut GssBuffer| unsafe {
            (functions.display)(&mut minor, full.raw, text, null_mut())
        };
        let (major, text) = self.library.output(call);
        self.library.check(major, minor)?;
        String::from_utf8(text).map_err(|_| GssError::PrincipalNotUtf8)
    }
}

impl Drop for GssName {
    fn drop(&mut self) {
        // SAFETY: the handle is either owned by this value or null, which the library allows.
        unsafe { (self.library.functions.release_name)(&mut 0, &mut self.raw) };
    }
}

/// A handle to a server's keys or a client's tickets.
pub struct GssCredential {
    library: GssLibrary,
    raw: GssHandle,
}

// SAFETY: GSSAPI objects are not tied to the thread that created them.
unsafe impl Send for GssCredential {}

impl Drop for GssCredential {
    fn drop(&mut self) {
        // SAFETY: the handle is either owned by this value or null, which the library allows.
        unsafe { (self.library.functions.release_credential)(&mut 0, &mut self.raw) };
    }
}

/// The GSSAPI security context for one side of a connection.
pub struct SecurityContext {
    library: GssLibrary,
    raw: GssHandle,
}

// SAFETY: GSSAPI objects are not tied to the thread that created them, and every call that modifies
// the context requires `&mut`.
unsafe impl Send for SecurityContext {}

/// The result of one handshake step.
pub struct HandshakeStep {
    /// The token to send to the peer, which may be empty.
    pub token: Vec<u8>,
    /// Whether the handshake is complete, so that no further token is needed from the peer.
    pub is_complete: bool,
}

impl SecurityContext {
    /// Creates an empty context, which the first handshake step initializes.
    pub fn new(library: GssLibrary) -> SecurityContext {
        SecurityContext { library, raw: null_mut() }
    }

    /// Processes a handshake token from a client.
    pub fn accept(
        &mut self,
        credential: &GssCredential,
        token: &[u8],
    ) -> Result<HandshakeStep, GssError> {
        let mut minor = 0;
        // SAFETY: the call only reads the token. The context handle is owned by `self`, and is null
        // before the first call. All other null arguments are optional.
        let call = |output: &mut GssBuffer| unsafe {
            (self.library.functions.accept)(
                &mut minor,
                &mut self.raw,
                credential.raw,
                &input(token),
                null(),
                null_mut(),
                null_mut(),
                output,
                null_mut(),
                null_mut(),
                null_mut(),
            )
        };
        let (major, token) = self.library.output(call);
        self.library.check(major, minor)?;
        Ok(HandshakeStep { token, is_complete: major & CONTINUE_NEEDED == 0 })
    }

    /// Starts a handshake with a service, or continues it with the service's token.
    pub fn initiate(
        &mut self,
        credential: &GssCredential,
        service: &GssName,
        token: &[u8],
    ) -> Result<HandshakeStep, GssError> {
        let mut minor = 0;
        // SAFETY: the call only reads the token and the service name. The context handle is owned
        // by `self`, and is null before the first call. All other null arguments are optional.
        let call = |output: &mut GssBuffer| unsafe {
            (self.library.functions.initiate)(
                &mut minor,
                credential.raw,
                &mut self.raw,
                service.raw,
                &oid(KERBEROS),
                FLAGS,
                0,
                null(),
                &input(token),
                null_mut(),
                output,
                null_mut(),
                null_mut(),
            )
        };
        let (major, token) = self.library.output(call);
        self.library.check(major, minor)?;
        Ok(HandshakeStep { token, is_complete: major & CONTINUE_NEEDED == 0 })
    }

    /// Returns the client's principal once the handshake is complete.
    pub fn initiator(&self) -> Result<String, GssError> {
        let mut name = GssName { library: self.library, raw: null_mut() };
        let mut minor = 0;
        self.check_open()?;
        // SAFETY: the context is initialized, and `name` takes ownership of the result. The other
        // outputs are optional and may be null.
        let major = unsafe {
            (self.library.functions.inquire)(
                &mut minor,
                self.raw,
                &mut name.raw,
                null_mut(),
                null_mut(),
                null_mut(),
                null_mut(),
                null_mut(),
                null_mut(),
            )
        };
        self.library.check(major, minor)?;
        name.text()
    }

    /// Signs a message without encrypting it.
    pub fn wrap(&mut self, message: &[u8]) -> Result<Vec<u8>, GssError> {
        self.check_open()?;
        let mut minor = 0;
        // SAFETY: the context is open, the message is only read, and the result is released by
        // `output`.
        let call = |output: &mut GssBuffer| unsafe {
            (self.library.functions.wrap)(
                &mut minor,
                self.raw,
                0,
                0,
                &input(message),
                null_mut(),
                output,
            )
        };
        let (major, token) = self.library.output(call);
        self.library.check(major, minor).map(|()| token)
    }

    /// Verifies a token's signature and sequence number, and returns the message inside it.
    pub fn unwrap(&mut self, token: &[u8]) -> Result<Vec<u8>, GssError> {
        self.check_open()?;
        let mut minor = 0;
        // SAFETY: the context is open, the token is only read, and the result is released by
        // `output`.
        let call = |output: &mut GssBuffer| unsafe {
            (self.library.functions.unwrap)(
                &mut minor,
                self.raw,
                &input(token),
                output,
                null_mut(),
                null_mut(),
            )
        };
        let (major, message) = self.library.output(call);
        self.library.check(major, minor)?;
        // The informational bits indicate a duplicate or out-of-order message.
        if major != 0 {
            return Err(GssError::OutOfSequence);
        }
        Ok(message)
    }

    fn check_open(&self) -> Result<(), GssError> {
        if self.raw.is_null() { Err(GssError::HandshakeNotStarted) } else { Ok(()) }
    }
}

impl Drop for SecurityContext {
    fn drop(&mut self) {
        if !self.raw.is_null() {
            // SAFETY: this value owns the context, and the output token may be null.
            unsafe { (self.library.functions.delete_context)(&mut 0, &mut self.raw, null_mut()) };
        }
    }
}
