//! Converts the arguments of `zookeeper_init_ssl` and `zookeeper_init_sasl` into settings.
//!
//! Cyrus SASL is not needed: the types of its interface that Apache's header uses are declared
//! here, and the mechanisms are our own. The program's callbacks are called once, in the thread
//! that creates the handle, and their results are stored.

use std::ffi::{c_char, c_int, c_uint, c_ulong, c_void};
use std::io::Read;
use std::os::unix::ffi::OsStrExt;

use super::memory;
use crate::runtime::security::{Sasl, Tls};

/// `SASL_CB_GETREALM`.
const GET_REALM: c_ulong = 0x4008;
/// `SASL_CB_USER`.
const USER: c_ulong = 0x4001;
/// `SASL_CB_AUTHNAME`.
const AUTH_NAME: c_ulong = 0x4002;
/// `SASL_CB_PASS`.
const PASSWORD: c_ulong = 0x4004;
/// `SASL_CB_LIST_END`.
const END: c_ulong = 0;
/// `SASL_OK`.
const OK: c_int = 0;
/// `SASL_FAIL`.
const FAIL: c_int = -1;
/// `SASL_BADPARAM`.
const BAD_PARAMETER: c_int = -7;

/// Most callbacks that are read, in case the array has no terminator.
const CALLBACKS_MAX: usize = 64;
/// Longest password, and longest content of its file, in bytes (Apache's).
const PASSWORD_BYTES_MAX: usize = 1023;

/// `sasl_callback_t`.
#[repr(C)]
#[derive(Clone, Copy, Debug)]
pub struct Callback {
    /// The `SASL_CB_*` id; 0 ends the array.
    pub id: c_ulong,
    /// The function, whose type depends on `id`.
    pub function: *const c_void,
    /// Its first argument.
    pub context: *mut c_void,
}

/// `sasl_secret_t`, without its bytes.
#[repr(C)]
#[derive(Clone, Copy)]
struct Secret {
    length: c_ulong,
    bytes: [u8; 0],
}

/// `zoo_sasl_params_t`.
#[repr(C)]
#[derive(Clone, Copy, Debug)]
pub struct Parameters {
    /// The service's name; NULL for `zookeeper`.
    pub service: *const c_char,
    /// The server's name.
    pub host: *const c_char,
    /// Mechanisms, with blanks or commas between them.
    pub mechanisms: *const c_char,
    /// The callbacks that supply the credentials.
    pub callbacks: *const Callback,
}

type GetText = extern "C" fn(*mut c_void, c_int, *mut *const c_char, *mut c_uint) -> c_int;
type GetSecret = extern "C" fn(*mut c_void, *mut c_void, c_int, *mut *mut Secret) -> c_int;
/// `zoo_sasl_password_callback_t`.
pub type Decrypt =
    extern "C" fn(*const c_char, usize, *mut c_void, *mut c_char, usize, *mut usize) -> c_int;

/// `zoo_sasl_password_t`.
#[repr(C)]
#[derive(Clone, Copy, Debug)]
pub struct PasswordSource {
    /// The file.
    pub file: *const c_char,
    /// For the callback.
    pub context: *mut c_void,
    /// Derives the password from the file's content; NULL when its first line is the password.
    pub decrypt: Option<Decrypt>,
}

const _: () = {
    assert!(size_of::<Callback>() == 24 && size_of::<Parameters>() == 32);
    assert!(size_of::<PasswordSource>() == 24 && size_of::<Secret>() == 8);
};

/// The argument of `zookeeper_init_ssl`: `ca[,certificate,key[,password]]`, names of files. As with
/// Apache's library the server's certificate may have any name, and a certificate without a key is
/// not used.
pub fn tls(text: &[u8]) -> Result<Tls, String> {
    let text = std::str::from_utf8(text).map_err(|_| "the names of files are not UTF-8")?;
    let mut parts = text.split(',').filter(|part| !part.is_empty());
    let ca = parts.next().ok_or("no file with the CA's certificate is named")?;
    let mut tls = Tls { checks_names: false, ..Tls::new(ca) };
    if let (Some(certificate), Some(key)) = (parts.next(), parts.next()) {
        tls.certificate = Some(certificate.into());
        tls.key = Some(key.into());
        tls.password = parts.next().unwrap_or_default().to_owned();
    }
    Ok(tls)
}

/// The argument of `zookeeper_init_sasl`.
pub fn sasl(given: &Parameters) -> Result<Sasl, String> {
    let text = |at| memory::text(at).map(|text| String::from_utf8_lossy(text).into_owned());
    let mechanisms = text(given.mechanisms).unwrap_or_default().to_ascii_uppercase();
    let known = ["DIGEST-MD5", "GSSAPI"];
    let mut named = mechanisms.split([' ', ',']).filter(|name| known.contains(name));
    match named.next() {
        Some("DIGEST-MD5") => digest(given.callbacks),
        Some(_) => {
            let service = text(given.service).unwrap_or_else(|| "zookeeper".to_owned());
            // Without a host the name of each server is added.
            let service = match text(given.host) {
                Some(host) => format!("{service}/{host}"),
                None => service,
            };
            Ok(Sasl::Kerberos { service, keytab: None, principal: None })
        }
        None => Err(format!("no mechanism of {mechanisms:?} is known; name DIGEST-MD5 or GSSAPI")),
    }
}

fn digest(callbacks: *const Callback) -> Result<Sasl, String> {
    let user = ask_text(callbacks, AUTH_NAME).or_else(|| ask_text(callbacks, USER));
    let user = user.ok_or("the callbacks give no user name (SASL_CB_AUTHNAME)")?;
    let password =
        ask_password(callbacks).ok_or("the callbacks have no password (SASL_CB_PASS)")?;
    Ok(Sasl::Digest { user, password })
}

fn find(callbacks: *const Callback, id: c_ulong) -> Option<Callback> {
    (0..CALLBACKS_MAX)
        .map_while(|at| memory::get(callbacks.wrapping_add(at)).filter(|one| one.id != END))
        .find(|one| one.id == id && !one.function.is_null())
}

fn ask_text(callbacks: *const Callback, id: c_ulong) -> Option<String> {
    let one = find(callbacks, id)?;
    // SAFETY: the interface of Cyrus SASL defines this type for a callback of this id.
    let function: GetText = unsafe { std::mem::transmute(one.function) };
    let (mut text, mut length) = (std::ptr::null(), 0);
    if function(one.context, id as c_int, &mut text, &mut length) != OK {
        return None;
    }
    memory::text(text).map(|text| String::from_utf8_lossy(text).into_owned())
}

fn ask_password(callbacks: *const Callback) -> Option<String> {
    let one = find(callbacks, PASSWORD)?;
    // SAFETY: as above.
    let function: GetSecret = unsafe { std::mem::transmute(one.function) };
    // Callbacks check that there is a connection of Cyrus SASL, though few do anything with it.
    let mut connection = [0u64; 512];
    let mut secret: *mut Secret = std::ptr::null_mut();
    let result =
        function(connection.as_mut_ptr().cast(), one.context, PASSWORD as c_int, &mut secret);
    let length = memory::get(secret).filter(|_| result == OK)?.length;
    let bytes = secret.wrapping_add(1).cast::<c_char>();
    let bytes = memory::bytes(bytes, c_int::try_from(length).ok()?)?;
    Some(String::from_utf8_lossy(bytes).into_owned())
}

/// What [`make_callbacks`] allocates: `free` of the program releases all of it, because the array
/// that the program knows comes first and everything else is in the same block.
#[repr(C)]
struct Block {
    callbacks: [Callback; 5],
    password: PasswordSource,
    secret: Secret,
    secret_bytes: [u8; PASSWORD_BYTES_MAX + 1],
}

/// An array of callbacks that answer with these texts; NULL when there is no memory.
pub fn make_callbacks(
    user: *const c_char,
    realm: *const c_char,
    password: PasswordSource,
) -> *const Callback {
    let texts = [user, realm, password.file].map(memory::text);
    let sizes = texts.map(|text| text.map_or(0, |text| text.len() + 1));
    // SAFETY: calloc has no conditions.
    let block = unsafe { libc::calloc(1, size_of::<Block>() + sizes.iter().sum::<usize>()) };
    if block.is_null() {
        return std::ptr::null();
    }
    let mut free = block.wrapping_byte_add(size_of::<Block>()).cast::<c_char>();
    let [user, realm, file] = texts.map(|text| {
        let text = text?;
        let at = free;
        memory::put_text(at, text.len() as c_int + 1, text);
        free = free.wrapping_add(text.len() + 1);
        Some(at)
    });
    let or_null = |text: Option<*mut c_char>| text.unwrap_or(std::ptr::null_mut());
    let one =
        |id, function: *const c_void, context: *mut c_void| Callback { id, function, context };
    let (user, text) = (or_null(user).cast(), simple as GetText as *const c_void);
    let secret = secret as GetSecret as *const c_void;
    let callbacks = [
        one(GET_REALM, get_realm as GetRealm as *const c_void, or_null(realm).cast()),
        one(USER, text, user),
        one(AUTH_NAME, text, user),
        one(PASSWORD, secret, block),
        one(END, std::ptr::null(), std::ptr::null_mut()),
    ];
    memory::put(block.cast(), callbacks);
    let place = block.wrapping_byte_add(std::mem::offset_of!(Block, password));
    memory::put(place.cast(), PasswordSource { file: or_null(file), ..password });
    block.cast::<Callback>().cast_const()
}

type GetRealm = extern "C" fn(*mut c_void, c_int, *mut *const c_char, *mut *const c_char) -> c_int;

extern "C" fn get_realm(
    context: *mut c_void,
    _id: c_int,
    _offered: *mut *const c_char,
    result: *mut *const c_char,
) -> c_int {
    memory::put(result, context.cast::<c_char>().cast_const());
    OK
}

extern "C" fn simple(
    context: *mut c_void,
    _id: c_int,
    result: *mut *const c_char,
    length: *mut c_uint,
) -> c_int {
    let text = context.cast::<c_char>().cast_const();
    memory::put(result, text);
    memory::put(length, memory::text(text).map_or(0, <[u8]>::len) as c_uint);
    if result.is_null() { BAD_PARAMETER } else { OK }
}

extern "C" fn secret(
    _connection: *mut c_void,
    context: *mut c_void,
    _id: c_int,
    result: *mut *mut Secret,
) -> c_int {
    let place = |offset| context.wrapping_byte_add(offset);
    let source = memory::get(place(std::mem::offset_of!(Block, password)).cast());
    let Some(password) = source.and_then(|source| read_password(&source)) else { return FAIL };
    let bytes = place(std::mem::offset_of!(Block, secret_bytes)).cast();
    memory::put_text(bytes, PASSWORD_BYTES_MAX as c_int + 1, &password);
    let secret = place(std::mem::offset_of!(Block, secret)).cast::<Secret>();
    memory::put(secret, Secret { length: password.len() as c_ulong, bytes: [] });
    memory::put(result, secret);
    OK
}

/// The password, from the file or from the terminal.
fn read_password(source: &PasswordSource) -> Option<Vec<u8>> {
    let Some(file) = memory::text(source.file) else {
        // The callback is for the content of a file.
        return if source.decrypt.is_some() { None } else { ask_terminal() };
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
    // It may be read as a string of C.
    content.push(0);
    let mut password = [0u8; PASSWORD_BYTES_MAX + 1];
    let mut length = usize::MAX;
    let (from, to) = (content.as_ptr().cast(), password.as_mut_ptr().cast());
    let room = password.len();
    if decrypt(from, content.len() - 1, source.context, to, room, &mut length) != OK {
        return None;
    }
    // A callback of an older interface sets no length, and ends the password with a zero.
    let length = match length {
        usize::MAX => password.iter().position(|byte| *byte == 0)?,
        length => length,
    };
    password.get(..length).map(<[u8]>::to_vec)
}

fn ask_terminal() -> Option<Vec<u8>> {
    // SAFETY: declared as libc's header has it.
    unsafe extern "C" {
        fn getpass(prompt: *const c_char) -> *mut c_char;
    }
    // SAFETY: libc's; the prompt is a string, and the answer is copied before the next call.
    let answer = unsafe { getpass(c"Password: ".as_ptr()) };
    memory::text(answer).map(<[u8]>::to_vec)
}
