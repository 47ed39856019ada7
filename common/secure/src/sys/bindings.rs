//! Declares the C types and functions of GSSAPI, and resolves the functions with `dlopen`.

use std::ffi::{CStr, c_char, c_int, c_void};

use super::error::GssError;
use super::realms::RealmFunctions;

const LIBRARY: &CStr = c"libgssapi_krb5.so.2";

pub type GssHandle = *mut c_void;

#[repr(C)]
pub struct GssBuffer {
    pub length: usize,
    pub value: *mut c_void,
}

#[repr(C)]
pub struct GssOid {
    pub length: u32,
    pub elements: *const c_void,
}

#[repr(C)]
pub struct OidSet {
    pub count: usize,
    pub elements: *const GssOid,
}

#[repr(C)]
pub struct KeyValuePair {
    pub key: *const c_char,
    pub value: *const c_char,
}

#[repr(C)]
pub struct KeyValueSet {
    pub count: u32,
    pub elements: *const KeyValuePair,
}

/// The library's functions, with the signatures from its C header. Each one writes the minor
/// (mechanism-specific) status to its first parameter.
#[derive(Debug)]
pub struct GssFunctions {
    pub accept: unsafe extern "C" fn(
        *mut u32,
        *mut GssHandle,
        GssHandle,
        *const GssBuffer,
        *const c_void,
        *mut GssHandle,
        *mut *const GssOid,
        *mut GssBuffer,
        *mut u32,
        *mut u32,
        *mut GssHandle,
    ) -> u32,
    pub initiate: unsafe extern "C" fn(
        *mut u32,
        GssHandle,
        *mut GssHandle,
        GssHandle,
        *const GssOid,
        u32,
        u32,
        *const c_void,
        *const GssBuffer,
        *mut *const GssOid,
        *mut GssBuffer,
        *mut u32,
        *mut u32,
    ) -> u32,
    pub inquire: unsafe extern "C" fn(
        *mut u32,
        GssHandle,
        *mut GssHandle,
        *mut GssHandle,
        *mut u32,
        *mut *const GssOid,
        *mut u32,
        *mut c_int,
        *mut c_int,
    ) -> u32,
    pub wrap: unsafe extern "C" fn(
        *mut u32,
        GssHandle,
        c_int,
        u32,
        *const GssBuffer,
        *mut c_int,
        *mut GssBuffer,
    ) -> u32,
    pub unwrap: unsafe extern "C" fn(
        *mut u32,
        GssHandle,
        *const GssBuffer,
        *mut GssBuffer,
        *mut c_int,
        *mut u32,
    ) -> u32,
    pub acquire: unsafe extern "C" fn(
        *mut u32,
        GssHandle,
        u32,
        *const OidSet,
        c_int,
        *const KeyValueSet,
        *mut GssHandle,
        *mut *mut c_void,
        *mut u32,
    ) -> u32,
    pub import:
        unsafe extern "C" fn(*mut u32, *const GssBuffer, *const GssOid, *mut GssHandle) -> u32,
    pub canonicalize:
        unsafe extern "C" fn(*mut u32, GssHandle, *const GssOid, *mut GssHandle) -> u32,
    pub display:
        unsafe extern "C" fn(*mut u32, GssHandle, *mut GssBuffer, *mut *const GssOid) -> u32,
    pub status:
        unsafe extern "C" fn(*mut u32, u32, c_int, *const GssOid, *mut u32, *mut GssBuffer) -> u32,
    pub release_buffer: unsafe extern "C" fn(*mut u32, *mut GssBuffer) -> u32,
    pub release_name: unsafe extern "C" fn(*mut u32, *mut GssHandle) -> u32,
    pub release_credential: unsafe extern "C" fn(*mut u32, *mut GssHandle) -> u32,
    pub delete_context: unsafe extern "C" fn(*mut u32, *mut GssHandle, *mut GssBuffer) -> u32,
    pub realms: RealmFunctions,
}

impl GssFunctions {
    pub fn load() -> Result<GssFunctions, GssError> {
        // SAFETY: the name is null-terminated, and the library's initializers have no
        // preconditions.
        let library = unsafe { libc::dlopen(LIBRARY.as_ptr(), libc::RTLD_NOW | libc::RTLD_LOCAL) };
        if library.is_null() {
            // SAFETY: `dlerror` has no preconditions, and its message is thread-local.
            let text = unsafe { libc::dlerror() };
            if text.is_null() {
                let reason = format!("{} cannot be opened", LIBRARY.to_string_lossy());
                return Err(GssError::Load(reason));
            }
            // SAFETY: `text` is a non-null, null-terminated string, and is copied immediately.
            let reason = unsafe { CStr::from_ptr(text) }.to_string_lossy().into_owned();
            return Err(GssError::Load(reason));
        }

        // SAFETY: each field's type matches the function's declaration in the library's header.
        unsafe {
            Ok(GssFunctions {
                accept: symbol(library, c"gss_accept_sec_context")?,
                initiate: symbol(library, c"gss_init_sec_context")?,
                inquire: symbol(library, c"gss_inquire_context")?,
                wrap: symbol(library, c"gss_wrap")?,
                unwrap: symbol(library, c"gss_unwrap")?,
                acquire: symbol(library, c"gss_acquire_cred_from")?,
                import: symbol(library, c"gss_import_name")?,
                canonicalize: symbol(library, c"gss_canonicalize_name")?,
                display: symbol(library, c"gss_display_name")?,
                status: symbol(library, c"gss_display_status")?,
                release_buffer: symbol(library, c"gss_release_buffer")?,
                release_name: symbol(library, c"gss_release_name")?,
                release_credential: symbol(library, c"gss_release_cred")?,
                delete_context: symbol(library, c"gss_delete_sec_context")?,
                realms: RealmFunctions {
                    open: symbol(library, c"krb5_init_context")?,
                    close: symbol(library, c"krb5_free_context")?,
                    find: symbol(library, c"krb5_get_host_realm")?,
                    release: symbol(library, c"krb5_free_host_realm")?,
                },
            })
        }
    }
}

/// Looks up a function in the loaded library.
///
/// # Safety
/// `F` must be a function pointer type that matches the function's actual signature.
unsafe fn symbol<F: Copy>(library: GssHandle, name: &'static CStr) -> Result<F, GssError> {
    const { assert!(size_of::<F>() == size_of::<GssHandle>()) };
    // SAFETY: the library is loaded, and the name is null-terminated.
    let address = unsafe { libc::dlsym(library, name.as_ptr()) };
    if address.is_null() {
        return Err(GssError::MissingSymbol { library: LIBRARY, symbol: name });
    }
    // SAFETY: the caller guarantees the type. The size and the null case are checked above.
    Ok(unsafe { std::mem::transmute_copy(&address) })
}
