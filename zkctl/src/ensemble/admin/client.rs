//! An HTTP client for the admin port, which opens a new connection for each request.
//!
//! The timeout covers the whole request, except that downloads and uploads apply it to each read or
//! write. Passwords are sent only over TLS, to a loopback address or through the Unix socket.
//! Redirects are not followed.

use std::io::{self, BufReader, ErrorKind, Read, Write};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::sync::Once;
use std::time::{Duration, Instant};

use serde_json::Value;
use zk_config::packaged_unit::SERVICE_SOCKET;
use zk_status::markers::NO_SESSION;
use zkclient::Sasl;
use zkclient::security::ClientSecurity;

use super::address::AdminAddress;
use super::http::{self, AdminResponse, ResponseHead};
use crate::base::failure::{CommandFailure, Result, exit, misuse};
use crate::base::parallel::in_parallel;
use crate::ensemble::servers::servers;
use crate::output::printer::printable;
use crate::session::client_session::ConnectOptions;
use crate::session::context::CommandContext;
use crate::session::four_letter;

/// The maximum number of characters to show from a server's error message.
const ERROR_CHARS_MAX: usize = 500;

/// A client for one server's admin port.
#[derive(Clone)]
pub struct AdminClient {
    pub address: AdminAddress,
    /// The `user:password` from `--auth`, which is known to contain no control characters.
    digest: Option<Vec<u8>>,
    /// The `user:password` from `--user`, if it may be sent to this port. See [`sasl_login`].
    user: Option<Vec<u8>>,
    security: ClientSecurity,
    /// Whether connections to this port offer a client certificate.
    has_certificate: bool,
    limit: Duration,
    names_address_in_errors: bool,
}

/// The values that make up an HTTP request line and its headers.
#[derive(Clone)]
struct RequestHead {
    method: &'static str,
    path: String,
    authenticates: bool,
    body_bytes: u64,
}

impl RequestHead {
    /// Returns the head of an authenticated request without a body.
    fn new(method: &'static str, path: &str) -> RequestHead {
        RequestHead { method, path: path.to_owned(), authenticates: true, body_bytes: 0 }
    }
}

/// The identity that a request names in its `Authorization` header.
#[derive(Clone, Copy)]
enum Identity<'a> {
    /// A `user:password` pair.
    Login(&'a [u8]),
    Address,
    Certificate,
}

/// A TCP, TLS or Unix socket connection.
trait HttpStream: Read + Write {}

impl<T: Read + Write> HttpStream for T {}

impl AdminClient {
    /// Returns a client for each admin port that the command targets. If `all` is true, the command
    /// targets every member of the ensemble, and the context's admin addresses apply only if there
    /// are enough of them.
    pub fn for_command(ctx: &mut CommandContext, all: bool) -> Result<Vec<AdminClient>> {
        if all && ctx.admin.is_some() {
            let message = "--all cannot be combined with --admin; omit one of them";
            return misuse(message);
        }
        let tls = ctx.target.tls().is_some();
        let members = if all { Some(servers(ctx, true)?) } else { None };
        let is_usable = |text: &String| {
            let count_min = members.as_ref().map_or(0, Vec::len);
            !text.trim().is_empty() && text.split(',').count() >= count_min
        };
        let named = ctx.admin.clone().or_else(|| ctx.default_admin.clone().filter(is_usable));
        let is_named = named.is_some();
        let addresses = match named {
            Some(text) => AdminAddress::parse_list(&text, tls)?,
            None => {
                let servers = members.map_or_else(|| servers(ctx, false), Ok)?;
                let target = &ctx.target;
                let discover = |server: &String| AdminAddress::discover(&target.endpoint(server));
                AdminAddress::defaults(&servers, Path::new(SERVICE_SOCKET), tls, discover)
            }
        };
        let client_at = |address| AdminClient::new(&ctx.target, address, is_named);
        addresses.into_iter().map(client_at).collect()
    }

    /// Returns a client for the HTTPS admin port of the server with this client address, if the
    /// server reports such a port and the credentials can be used there.
    pub fn discover(target: &ConnectOptions, server: &str) -> Option<AdminClient> {
        AdminClient::new(target, AdminAddress::discover(&target.endpoint(server))?, false).ok()
    }

    fn new(target: &ConnectOptions, address: AdminAddress, is_named: bool) -> Result<AdminClient> {
        let digest = target.auth.iter().find(|(scheme, _)| scheme == "digest");
        let digest = digest.map(|(_, credential)| credential.clone());
        if digest.iter().flatten().any(u8::is_ascii_control) {
            return misuse("--auth: credentials with control characters cannot be sent over HTTP");
        }

        Ok(AdminClient {
            user: sasl_login(target.sasl.as_ref(), &address, is_named),
            has_certificate: matches!(address, AdminAddress::Port { tls: true, .. })
                && target.tls().is_some_and(|tls| tls.certificate.is_some()),
            address,
            digest,
            security: target.security.loaded().clone(),
            limit: Duration::from_millis(target.call_timeout_ms.max(1)),
            names_address_in_errors: true,
        })
    }

    /// Creates a client for a Unix socket.
    pub fn for_socket(path: &Path, limit: Duration) -> AdminClient {
        AdminClient {
            address: AdminAddress::Socket(path.to_owned()),
            digest: None,
            user: None,
            has_certificate: false,
            security: ClientSecurity::default(),
            limit,
            names_address_in_errors: true,
        }
        .with_limit(limit)
    }

    /// Sends a GET request, and returns the response regardless of its status.
    pub fn get(&self, path: &str) -> Result<AdminResponse> {
        self.send(RequestHead::new("GET", path))
    }

    /// Sends an unauthenticated GET request, and returns the response regardless of its status.
    pub fn probe(&self, path: &str) -> Result<AdminResponse> {
        self.send(RequestHead { authenticates: false, ..RequestHead::new("GET", path) })
    }

    /// Sends a request and returns the response body. Any status other than 200 is an error.
    pub fn text(&self, method: &'static str, path: &str) -> Result<String> {
        let response = self.send(RequestHead::new(method, path))?;
        match response.status {
            200 => Ok(response.body),
            _ => Err(self.status_failure(path, &response)),
        }
    }

    /// Sends a request and parses the response as a JSON object. Any status other than 200 is an
    /// error.
    pub fn json(&self, method: &'static str, path: &str) -> Result<Value> {
        self.object(path, &self.text(method, path)?)
    }

    fn object(&self, path: &str, body: &str) -> Result<Value> {
        let value = serde_json::from_str(body).ok();
        value.filter(Value::is_object).ok_or_else(|| self.unexpected_response(path))
    }

    /// Sets the request timeout, which is at least one millisecond.
    pub fn with_limit(self, limit: Duration) -> AdminClient {
        AdminClient { limit: limit.max(Duration::from_millis(1)), ..self }
    }

    /// Leaves the address out of error messages, for a caller that already displays it.
    pub fn without_address_in_errors(self) -> AdminClient {
        AdminClient { names_address_in_errors: false, ..self }
    }

    /// Streams the body of a successful response to `writer`, and returns its `last_zxid` header.
    pub fn download(&self, path: &str, writer: &mut dyn Write) -> Result<Option<String>> {
        let request = RequestHead::new("GET", path);
        let to_failure = |error: io::Error| self.connection_failure(&error);
        let (head, mut reader) = self.open(&request, |stream| stream).map_err(to_failure)?;
        if head.status != 200 {
            let response = head.read_body(&mut reader).map_err(to_failure)?;
            return Err(self.status_failure(path, &response));
        }
        head.copy_body(&mut reader, writer, u64::MAX).map_err(to_failure)?;
        Ok(head.last_zxid)
    }

    /// Posts `body_bytes` bytes from `body`, and returns the JSON response. The body is sent only
    /// after the server has accepted the request headers.
    pub fn upload(&self, path: &str, body: impl Read, body_bytes: u64) -> Result<Value> {
        match self.post(path, body, body_bytes)? {
            AdminResponse { status: 200, body } => self.object(path, &body),
            refusal => Err(self.status_failure(path, &refusal)),
        }
    }

    /// Posts like [`Self::upload`], but returns the response regardless of its status.
    pub fn post(&self, path: &str, body: impl Read, body_bytes: u64) -> Result<AdminResponse> {
        let request = RequestHead { body_bytes, ..RequestHead::new("POST", path) };
        let response = self.open(&request, |stream| stream).and_then(|(head, mut reader)| {
            if head.status != 100 {
                return head.read_body(&mut reader);
            }
            io::copy(&mut body.take(body_bytes), reader.get_mut())?;
            reader.get_mut().flush()?;
            http::read(&mut reader)
        });
        response.map_err(|error| self.connection_failure(&error))
    }

    /// Creates the failure for a response that cannot have come from zk-agent.
    pub fn unexpected_response(&self, path: &str) -> CommandFailure {
        let reason =
            format!("the response to {path} did not come from zk-agent; check the --admin address");
        self.failure(exit::FAILED, &reason)
    }

    /// Converts an error response into a failure.
    pub fn status_failure(&self, path: &str, response: &AdminResponse) -> CommandFailure {
        let body: Value = serde_json::from_str(&response.body).unwrap_or_default();
        let status = response.status;
        let reason = match body["error"].as_str() {
            Some(error) => error.chars().take(ERROR_CHARS_MAX).collect(),
            None => format!("status {status}"),
        };
        let (code, remedy) = match status {
            401 | 403 => (
                exit::NO_AUTH,
                "; authenticate with --auth, --cert or --user (which requires TLS or --admin), or \
                 use the server's unix socket",
            ),
            404 if reason.starts_with(NO_SESSION) => (exit::FAILED, ""),
            404 => (exit::FAILED, "; this endpoint exists only on zk-agent's admin port"),
            _ => (exit::FAILED, ""),
        };
        let path = path.split('?').next().unwrap_or(path);
        self.failure(code, &format!("{path}: {reason}{remedy}"))
    }

    fn failure(&self, code: u8, reason: &str) -> CommandFailure {
        if self.names_address_in_errors {
            CommandFailure::new(code, printable(&format!("admin port {}: {reason}", self.address)))
        } else {
            CommandFailure::new(code, printable(reason))
        }
    }

    /// Sends a request on a separate thread to enforce the timeout. Socket timeouts do not cover
    /// name resolution, connecting to a Unix socket, or a TLS handshake as a whole.
    fn send(&self, request: RequestHead) -> Result<AdminResponse> {
        let (sender, receiver) = std::sync::mpsc::channel();
        let client = self.clone();
        let work = move || {
            // Sending fails if the caller has timed out and dropped the receiver.
            let _ = sender.send(client.exchange(&request));
        };

        let limit = self.limit;
        let response = crate::base::interrupt::run_blocking(move || {
            std::thread::Builder::new().spawn(work)?;
            receiver.recv_timeout(limit).unwrap_or_else(|_| Err(ErrorKind::TimedOut.into()))
        })?;
        response.map_err(|error| self.connection_failure(&error))
    }

    fn exchange(&self, request: &RequestHead) -> io::Result<AdminResponse> {
        let deadline = Instant::now() + self.limit;
        let (head, mut reader) =
            self.open(request, |stream| DeadlineReader { stream, deadline })?;
        head.read_body(&mut reader)
    }

    /// Sends the request headers, and reads the response headers from the stream that `wrap`
    /// returns.
    ///
    /// A request can carry only one identity. The order of preference is `--auth`, `--user`, and
    /// then the client's IP address. If `--user` is set, a rejected request is retried with the
    /// second choice, because the ACL may grant access to that identity instead. The client
    /// certificate is tried last.
    fn open<R: Read>(
        &self,
        request: &RequestHead,
        wrap: impl Fn(Box<dyn HttpStream>) -> R,
    ) -> io::Result<(ResponseHead, BufReader<R>)> {
        let attempt = |identity| -> io::Result<(ResponseHead, BufReader<R>)> {
            let mut reader = BufReader::new(wrap(self.start(request, identity)?));
            Ok((http::head(&mut reader)?, reader))
        };
        let is_rejected =
            |head: &ResponseHead| request.authenticates && matches!(head.status, 401 | 403);
        let mut logins = self.digest.as_deref().into_iter().chain(self.user.as_deref());
        let mut next_choice = || logins.next().map_or(Identity::Address, Identity::Login);

        let (mut head, mut reader) = attempt(next_choice())?;
        if is_rejected(&head) && self.user.is_some() {
            drop(reader);
            (head, reader) = attempt(next_choice())?;
        }
        if is_rejected(&head) && self.has_certificate {
            let (last_head, last_reader) = attempt(Identity::Certificate)?;
            // The earlier refusal says more if the port does not ask for certificates.
            if !is_rejected(&last_head) {
                return Ok((last_head, last_reader));
            }
        }
        Ok((head, reader))
    }

    /// Connects and sends the request headers.
    fn start(
        &self,
        request: &RequestHead,
        identity: Identity<'_>,
    ) -> io::Result<Box<dyn HttpStream>> {
        let (head, mut stream): (_, Box<dyn HttpStream>) = match &self.address {
            AdminAddress::Socket(path) => {
                let stream = UnixStream::connect(path)?;
                stream.set_read_timeout(Some(self.limit))?;
                stream.set_write_timeout(Some(self.limit))?;
                (request.encode(identity, "localhost", "", true), Box::new(stream))
            }
            AdminAddress::Port { server, tls, prefix } => {
                let security = if *tls { self.security.clone() } else { ClientSecurity::default() };
                let stream = four_letter::open(server, &security, self.limit)?;
                let is_local = stream.socket.peer_addr()?.ip().to_canonical().is_loopback();
                (request.encode(identity, server, prefix, *tls || is_local), Box::new(stream))
            }
        };
        stream.write_all(&head)?;
        stream.flush()?;
        Ok(stream)
    }

    fn connection_failure(&self, error: &io::Error) -> CommandFailure {
        let (code, remedy) = match (error.kind(), &self.address) {
            (ErrorKind::WouldBlock | ErrorKind::TimedOut, _) => {
                let ms = self.limit.as_millis();
                let reason =
                    format!("no answer within {ms} ms; check the server, or raise --timeout");
                return self.failure(exit::TIMEOUT, &reason);
            }
            (ErrorKind::PermissionDenied, AdminAddress::Socket(_)) => {
                (exit::NO_AUTH, "run zkctl as root or as the server's user")
            }
            (_, AdminAddress::Socket(_)) => (
                exit::UNREACHABLE,
                "check that the server is running and that this path matches agent.adminSocket",
            ),
            (ErrorKind::ConnectionRefused, _) if Path::new(SERVICE_SOCKET).exists() => (
                exit::UNREACHABLE,
                "for the local server, use --admin /run/zk-agent/admin.sock; for another server, \
                 set admin.enableServer=true and admin.serverAddress in its zoo.cfg",
            ),
            (ErrorKind::ConnectionRefused, _) => (
                exit::UNREACHABLE,
                "if the server is running, set admin.enableServer=true in zoo.cfg (and \
                 admin.serverAddress for remote access), or specify the port or socket with \
                 --admin",
            ),
            (_, AdminAddress::Port { tls: true, .. }) => (
                exit::UNREACHABLE,
                "if the admin port does not use TLS, use --admin http://HOST:PORT",
            ),
            (_, AdminAddress::Port { tls: false, .. }) => {
                (exit::UNREACHABLE, "check the --admin address; a port with TLS needs --ca")
            }
        };
        self.failure(code, &format!("{error}; {remedy}"))
    }
}

impl RequestHead {
    fn encode(
        &self,
        identity: Identity<'_>,
        host: &str,
        prefix: &str,
        is_private: bool,
    ) -> Vec<u8> {
        static REMARK: Once = Once::new();
        let RequestHead { method, path, authenticates, body_bytes } = self;
        let mut head = format!(
            "{method} {prefix}{path} HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\n\
             X-Requested-With: zkctl\r\n"
        )
        .into_bytes();
        if *method == "POST" {
            head.extend(format!("Content-Length: {body_bytes}\r\n").bytes());
        }
        if *body_bytes > 0 {
            head.extend(b"Content-Type: application/octet-stream\r\nExpect: 100-continue\r\n");
        }

        match identity {
            _ if !authenticates => {}
            Identity::Certificate => head.extend_from_slice(b"Authorization: x509\r\n"),
            Identity::Login(digest) if is_private => {
                head.extend([b"Authorization: digest ", digest, b"\r\n"].concat());
            }
            Identity::Login(_) | Identity::Address => {
                if matches!(identity, Identity::Login(_)) {
                    REMARK.call_once(|| {
                        eprintln!("zkctl: the password is not sent to {host} without TLS")
                    });
                }
                head.extend_from_slice(b"Authorization: ip\r\n");
            }
        }
        head.extend_from_slice(b"\r\n");
        head
    }
}

/// Returns the SASL user's `user:password` if it may be sent to `address`.
///
/// Any local user could be listening on the default port, so a port without TLS receives the
/// password only if the operator specified it explicitly. The Unix socket needs no login.
fn sasl_login(sasl: Option<&Sasl>, address: &AdminAddress, is_named: bool) -> Option<Vec<u8>> {
    let Sasl::Digest { user, password } = sasl? else { return None };
    let AdminAddress::Port { tls, .. } = address else { return None };
    let login = format!("{user}:{password}").into_bytes();
    let fits_in_header = !login.iter().any(u8::is_ascii_control);
    ((*tls || is_named) && fits_in_header).then_some(login)
}

/// A reader that fails after a deadline, so that a slow server cannot keep a thread alive.
struct DeadlineReader<S> {
    stream: S,
    deadline: Instant,
}

impl<S: Read> Read for DeadlineReader<S> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if Instant::now() >= self.deadline {
            return Err(ErrorKind::TimedOut.into());
        }
        self.stream.read(buffer)
    }
}

/// Table rows collected from the admin ports of several servers.
#[derive(Default)]
pub struct ServerRows {
    /// The rows, each starting with the server's address. Control characters have been escaped.
    pub rows: Vec<Vec<Value>>,
    /// One failure for each server whose query failed.
    pub failures: Vec<CommandFailure>,
    /// Notices to print to standard error.
    pub remarks: Vec<String>,
}

impl ServerRows {
    /// Runs `query` against all servers in parallel, and collects the results.
    pub fn collect(
        clients: &[AdminClient],
        query: impl Fn(&AdminClient) -> Result<Vec<Vec<Value>>> + Sync,
    ) -> ServerRows {
        let mut collected = ServerRows::default();
        for (client, result) in clients.iter().zip(in_parallel(clients, query)) {
            let server = Value::from(client.address.to_string());
            let with_server =
                |row: Vec<Value>| [server.clone()].into_iter().chain(row).map(escape_strings);
            match result {
                Ok(rows) => {
                    collected.rows.extend(rows.into_iter().map(|row| with_server(row).collect()))
                }
                Err(failure) => collected.failures.push(failure),
            }
        }
        collected
    }

    /// Prints the rows, unless every server failed. The last failure is returned, and any earlier
    /// failures are printed.
    pub fn print(mut self, ctx: &mut CommandContext, columns: &[&str]) -> Result<()> {
        for text in &self.remarks {
            crate::output::printer::print_notice(text);
        }
        if !self.rows.is_empty() || self.failures.is_empty() {
            ctx.printer.rows(columns, self.rows)?;
            ctx.printer.flush()?;
        }

        let Some(last) = self.failures.pop() else { return Ok(()) };
        for failure in &self.failures {
            crate::output::printer::print_error(&failure.message);
        }
        Err(last)
    }
}

/// Escapes control characters in all strings within `value`. The JSON parser's nesting limit bounds
/// the recursion.
pub fn escape_strings(value: Value) -> Value {
    match value {
        Value::String(text) => printable(&text).into(),
        Value::Array(list) => list.into_iter().map(escape_strings).collect(),
        Value::Object(fields) => fields
            .into_iter()
            .map(|(name, value)| (printable(&name), escape_strings(value)))
            .collect(),
        other => other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_password_goes_only_over_a_private_connection() {
        let head = |authenticates, is_private| {
            let request =
                RequestHead { method: "GET", path: "/x".to_owned(), authenticates, body_bytes: 0 };
            String::from_utf8(request.encode(Identity::Login(b"a:pw"), "h:1", "/zk", is_private))
                .unwrap()
        };
        assert!(head(true, true).starts_with("GET /zk/x HTTP/1.1\r\nHost: h:1\r\n"));
        assert!(head(true, true).ends_with("\r\nAuthorization: digest a:pw\r\n\r\n"));
        assert!(head(true, false).ends_with("zkctl\r\nAuthorization: ip\r\n\r\n"));
        assert!(!head(false, true).contains("Authorization"));
    }

    #[test]
    fn a_sasl_password_is_not_sent_to_a_guessed_port_without_tls() {
        let is_sent = |password: &str, tls, is_named| {
            let sasl = Sasl::Digest { user: "ann".to_owned(), password: password.to_owned() };
            let address = AdminAddress::parse_list("localhost", tls).unwrap().remove(0);
            sasl_login(Some(&sasl), &address, is_named).is_some()
        };
        assert!(is_sent("secret", true, false));
        assert!(is_sent("secret", false, true));
        assert!(!is_sent("secret", false, false));
        assert!(!is_sent("two\rlines", true, true));
    }
}
