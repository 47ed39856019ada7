//! Converts the arguments of `zookeeper_init_ssl` and `zookeeper_init_sasl` into settings.
//!
//! The library implements the SASL mechanisms without Cyrus SASL, so this module declares the Cyrus
//! types that `zookeeper.h` uses. The application's callbacks are called once, on the thread that
//! creates the handle, and their results are stored.

use std::ffi::{c_char, c_int, c_uint, c_ulong, c_void};
use std::io::Read;
use std::os::unix::ffi::OsStrExt;

use super::memory;
use crate::runtime::security::{Sasl, Tls};

// These callback IDs and result codes come from Cyrus SASL's `sasl.h`.
const SASL_CB_GETREALM: c_ulong = 0x4008;
const SASL_CB_USER: c_ulong = 0x4001;
const SASL_CB_AUTHNAME: c_ulong = 0x4002;
const SASL_CB_PASS: c_ulong = 0x4004;
const SASL_CB_LIST_END: c_ulong = 0;
const SASL_OK: c_int = 0;
const SASL_FAIL: c_int = -1;
const SASL_BADPARAM: c_int = -7;

/// The environment variable that turns hostname verification off. A program that was built for
/// ZooKeeper's client has no other way to do that.
const VERIFY_HOSTNAME: &str = "ZKC_VERIFY_HOSTNAME";

/// The maximum number of callbacks to read, in case the array has no terminator.
const CALLBACKS_MAX: usize = 64;
/// The maximum size of a password or password file, which matches ZooKeeper's C client.
const PASSWORD_BYTES_MAX: usize = 1023;

/// An entry in an array of SASL callbacks (`sasl_callback_t`).
#[repr(C)]
#[derive(Clone, Copy, Debug)]
pub struct SaslCallback {
    /// The callback's `SASL_CB_*` ID. An ID of 0 terminates the array.
    pub id: c_ulong,
    /// The function, whose type depends on `id`.
    pub function: *const c_void,
    /// The context pointer that is passed to `function`.
    pub context: *mut c_void,
}

/// The header of a `sasl_secret_t`. The secret's bytes follow it in memory.
#[repr(C)]
#[derive(Clone, Copy)]
struct SaslSecret {
    length: c_ulong,
    bytes: [u8; 0],
}

/// The SASL parameters of `zookeeper_init_sasl` (`zoo_sasl_params_t`).
#[repr(C)]
#[derive(Clone, Copy, Debug)]
pub struct SaslParameters {
    /// The Kerberos service name, or NULL to use `zookeeper`.
    pub service: *const c_char,
    /// The hostname in the servers' Kerberos principal, or NULL to use each server's own name.
    pub host: *const c_char,
    /// The names of the SASL mechanisms, separated by spaces or commas.
    pub mechanisms: *const c_char,
    /// The callbacks that supply the credentials.
    pub callbacks: *const SaslCallback,
}

type GetTextFn = extern "C" fn(*mut c_void, c_int, *mut *const c_char, *mut c_uint) -> c_int;
type GetSecretFn = extern "C" fn(*mut c_void, *mut c_void, c_int, *mut *mut SaslSecret) -> c_int;
/// A callback that derives a password from a file's contents (`zoo_sasl_password_callback_t`).
pub type DecryptFn =
    extern "C" fn(*const c_char, usize, *mut c_void, *mut c_char, usize, *mut usize) -> c_int;

/// A password file and the optional callback that decrypts it (`zoo_sasl_password_t`).
#[repr(C)]
#[derive(Clone, Copy, Debug)]
pub struct PasswordSource {
    /// The path of the password file, or NULL to prompt on the terminal.
    pub file: *const c_char,
    /// The context pointer that is passed to `decrypt`.
    pub context: *mut c_void,
    /// The callback that derives the password from the file, or NULL to use the file's first line.
    pub decrypt: Option<DecryptFn>,
}

const _: () = {
    assert!(size_of::<SaslCallback>() == 24 && size_of::<SaslParameters>() == 32);
    assert!(size_of::<PasswordSource>() == 24 && size_of::<SaslSecret>() == 8);
};

/// Parses the file list of `zookeeper_init_ssl`, which has the form
/// `ca[,certificate,key[,password]]`.
///
/// As in ZooKeeper's C client, a certificate without a key is ignored. Unlike that client, this
/// one verifies the server's hostname, unless the environment turns that off.
pub fn tls(text: &[u8]) -> Result<Tls, String> {
    let text = std::str::from_utf8(text).map_err(|_| "the TLS file names are not valid UTF-8")?;
    let mut parts = text.split(',').filter(|part| !part.is_empty());
    let ca = parts.next().ok_or("the TLS file list does not include a CA certificate")?;
    let mut tls = Tls { checks_names: verifies_hostname()?, ..Tls::new(ca) };
    if let (Some(certificate), Some(key)) = (parts.next(), parts.next()) {
        tls.certificate = Some(certificate.into());
        tls.key = Some(key.into());
        tls.password = parts.next().unwrap_or_default().to_owned();
    }
    Ok(tls)
}

fn verifies_hostname() -> Result<bool, String> {
    let value = std::env::var_os(VERIFY_HOSTNAME).unwrap_or_default();
    match value.as_bytes() {
        b"" | b"true" => Ok(true),
        b"false" => Ok(false),
        _ => Err(format!("{VERIFY_HOSTNAME} is {value:?}; set it to true or false")),
    }
}

/// Converts the parameters of `zookeeper_init_sasl`, using the first supported mechanism.
pub fn sasl(parameters: &SaslParameters) -> Result<Sasl, String> {
    let text =
        |pointer| memory::c_str(pointer).map(|text| String::from_utf8_lossy(text).into_owned());
    let mechanisms = text(parameters.mechanisms).unwrap_or_default().to_ascii_uppercase();
    let supported = ["DIGEST-MD5", "GSSAPI"];
    let mut requested = mechanisms.split([' ', ',']).filter(|name| supported.contains(name));
    match requested.next() {
        Some("DIGEST-MD5") => digest_credentials(parameters.callbacks),
        Some(_) => {
            let service = text(parameters.service).unwrap_or_else(|| "zookeeper".to_owned());
            // If no host is given, each server's hostname is appended when the client connects.
            let service = match text(parameters.host) {
                Some(host) => format!("{service}/{host}"),
                None => service,
            };
            Ok(Sasl::Kerberos { service, keytab: None, principal: None })
        }
        None => {
            Err(format!("no supported SASL mechanism in {mechanisms:?}; use DIGEST-MD5 or GSSAPI"))
        }
    }
}

fn digest_credentials(callbacks: *const SaslCallback) -> Result<Sasl, String> {
    let user =
        query_text(callbacks, SASL_CB_AUTHNAME).or_else(|| query_text(callbacks, SASL_CB_USER));
    let user = user.ok_or("the SASL callbacks returned no user name (SASL_CB_AUTHNAME)")?;
    let password = query_password(callbacks)
        .ok_or("the SASL callbacks returned no password (SASL_CB_PASS)")?;
    Ok(Sasl::Digest { user, password })
}

fn find_callback(callbacks: *const SaslCallback, id: c_ulong) -> Option<SaslCallback> {
    for index in 0..CALLBACKS_MAX {
        let callback = memory::get(callbacks.wrapping_add(index))?;
        if callback.id == SASL_CB_LIST_END {
            break;
        }
        if callback.id == id && !callback.function.is_null() {
            return Some(callback);
        }
    }
    None
}

fn query_text(callbacks: *const SaslCallback, id: c_ulong) -> Option<String> {
    let callback = find_callback(callbacks, id)?;
    // SAFETY: Cyrus SASL specifies this signature for callbacks with this ID.
    let function: GetTextFn = unsafe { std::mem::transmute(callback.function) };
    let mut text = std::ptr::null();
    let mut length = 0;
    if function(callback.context, id as c_int, &mut text, &mut length) != SASL_OK {
        return None;
    }
    memory::c_str(text).map(|text| String::from_utf8_lossy(text).into_owned())
}

fn query_password(callbacks: *const SaslCallback) -> Option<String> {
    let callback = find_callback(callbacks, SASL_CB_PASS)?;
    // SAFETY: Cyrus SASL specifies this signature for `SASL_CB_PASS` callbacks.
    let function: GetSecretFn = unsafe { std::mem::transmute(callback.function) };

    // Pass a dummy Cyrus SASL connection. Callbacks check that it is not NULL, but rarely use it.
    let mut connection = [0u64; 512];
    let mut secret: *mut SaslSecret = std::ptr::null_mut();
    let result = function(
        connection.as_mut_ptr().cast(),
        callback.context,
        SASL_CB_PASS as c_int,
        &mut secret,
    );
    if result != SASL_OK {
        return None;
    }

    let length = memory::get(secret)?.length;
    let bytes = secret.wrapping_add(1).cast::<c_char>();
    let bytes = memory::bytes(bytes, c_int::try_from(length).ok()?)?;
    Some(String::from_utf8_lossy(bytes).into_owned())
}

/// The layout of the memory that [`make_callbacks`] allocates.
///
/// The callback array comes first, so the application releases everything by passing the array to
/// `free`.
#[repr(C)]
struct CallbackAllocation {
    callbacks: [SaslCallback; 5],
    password: PasswordSource,
    secret: SaslSecret,
    secret_bytes: [u8; PASSWORD_BYTES_MAX + 1],
}

/// Allocates an array of SASL callbacks that supply the given credentials. Returns NULL if the
/// allocation fails.
pub fn make_callbacks(
    user: *const c_char,
    realm: *const c_char,
    password: PasswordSource,
) -> *const SaslCallback {
    let texts = [user, realm, password.file].map(memory::c_str);
    let sizes = texts.map(|text| text.map_or(0, |text| text.len() + 1));
    let size = size_of::<CallbackAllocation>() + sizes.iter().sum::<usize>();
    // SAFETY: `calloc` has no preconditions.
    let block = unsafe { libc::calloc(1, size) };
    if block.is_null() {
        return std::ptr::null();
    }

    let mut next_free = block.wrapping_byte_add(size_of::<CallbackAllocation>()).cast::<c_char>();
    let [user, realm, file] = texts.map(|text| {
        let text = text?;
        let pointer = next_free;
        memory::put_text(pointer, text.len() as c_int + 1, text);
        next_free = next_free.wrapping_add(text.len() + 1);
        Some(pointer)
    });

    let or_null = |text: Option<*mut c_char>| text.unwrap_or(std::ptr::null_mut());
    let callback =
        |id, function: *const c_void, context: *mut c_void| SaslCallback { id, function, context };
    let user = or_null(user).cast();
    let text = get_user as GetTextFn as *const c_void;
    let secret = get_secret as GetSecretFn as *const c_void;
    let callbacks = [
        callback(SASL_CB_GETREALM, get_realm as GetRealmFn as *const c_void, or_null(realm).cast()),
        callback(SASL_CB_USER, text, user),
        callback(SASL_CB_AUTHNAME, text, user),
        callback(SASL_CB_PASS, secret, block),
        callback(SASL_CB_LIST_END, std::ptr::null(), std::ptr::null_mut()),
    ];

    memory::put(block.cast(), callbacks);
    let field = block.wrapping_byte_add(std::mem::offset_of!(CallbackAllocation, password));
    memory::put(field.cast(), PasswordSource { file: or_null(file), ..password });
    block.cast::<SaslCallback>().cast_const()
}

type GetRealmFn =
    extern "C" fn(*mut c_void, c_int, *mut *const c_char, *mut *const c_char) -> c_int;

extern "C" fn get_realm(
    context: *mut c_void,
    _id: c_int,
    _offered: *mut *const c_char,
    result: *mut *const c_char,
) -> c_int {
    memory::put(result, context.cast::<c_char>().cast_const());
    SASL_OK
}

extern "C" fn get_user(
    context: *mut c_void,
    _id: c_int,
    result: *mut *const c_char,
    length: *mut c_uint,
) -> c_int {
    let text = context.cast::<c_char>().cast_const();
    memory::put(result, text);
    memory::put(length, memory::c_str(text).map_or(0, <[u8]>::len) as c_uint);
    if result.is_null() { SASL_BADPARAM } else { SASL_OK }
}

extern "C" fn get_secret(
    _connection: *mut c_void,
    context: *mut c_void,
    _id: c_int,
    result: *mut *mut SaslSecret,
) -> c_int {
    let field = |offset| context.wrapping_byte_add(offset);
    let source = memory::get(field(std::mem::offset_of!(CallbackAllocation, password)).cast());
    let Some(password) = source.and_then(|source| read_password(&source)) else { return SASL_FAIL };

    let bytes = field(std::mem::offset_of!(CallbackAllocation, secret_bytes)).cast();
    memory::put_text(bytes, PASSWORD_BYTES_MAX as c_int + 1, &password);
    let secret = field(std::mem::offset_of!(CallbackAllocation, secret)).cast::<SaslSecret>();
    memory::put(secret, SaslSecret { length: password.len() as c_ulong, bytes: [] });
    memory::put(result, secret);
    SASL_OK
}

/// Reads the password from its file, or prompts on the terminal if there is no file.
fn read_password(source: &PasswordSource) -> Option<Vec<u8>> {
    let Some(file) = memory::c_str(source.file) else {
        // A decryption callback needs a file to decrypt.
        return if source.decrypt.is_some() { None } else { prompt_for_password() };
    };

    let path = std::path::Path::new(std::ffi::OsStr::from_bytes(file));
    let mut content = Vec::new();
    let limit = PASSWORD_BYTES_MAX as u64 + 1;
    std::fs::File::open(path).ok()?.take(limit).read_to_end(&mut content).ok()?;
    if content.len() > PASSWORD_BYTES_MAX {
        return None;
    }

    let Some(decrypt) = source.decrypt else {
        let end = content.iter().position(|byte| matches!(byte, b'\n' | 0));
        content.truncate(end.unwrap_or(content.len()));
        return Some(content);
    };

    // Add a terminator, because the callback may treat the contents as a C string.
    content.push(0);
    let mut password = [0u8; PASSWORD_BYTES_MAX + 1];
    let mut length = usize::MAX;
    let input = content.as_ptr().cast();
    let output = password.as_mut_ptr().cast();
    let capacity = password.len();
    if decrypt(input, content.len() - 1, source.context, output, capacity, &mut length) != SASL_OK {
        return None;
    }

    // Callbacks written for an older API do not set the length, and terminate the password with a
    // NUL instead.
    let length = match length {
        usize::MAX => password.iter().position(|byte| *byte == 0)?,
        length => length,
    };
    password.get(..length).map(<[u8]>::to_vec)
}

fn prompt_for_password() -> Option<Vec<u8>> {
    // SAFETY: this declaration matches the one in libc's header.
    unsafe extern "C" {
        fn getpass(prompt: *const c_char) -> *mut c_char;
    }
    // SAFETY: the prompt is a valid C string, and the result is copied before `getpass` is called
    // again.
    let answer = unsafe { getpass(c"Password: ".as_ptr()) };
    memory::c_str(answer).map(<[u8]>::to_vec)
}
