//! Looks up a host's realm by calling the Kerberos library directly.
//!
//! GSSAPI can find the realm too, but only after forward and reverse DNS lookups of the host name.

use std::ffi::{CStr, CString, c_char, c_void};
use std::ptr::null_mut;

use super::error::GssError;

type Krb5Context = *mut c_void;
/// A null-terminated array of C strings.
type RealmList = *mut *mut c_char;

/// The library's realm lookup functions, with the signatures from its C header. A return value of 0
/// means success.
#[derive(Debug)]
pub struct RealmFunctions {
    pub open: unsafe extern "C" fn(*mut Krb5Context) -> i32,
    pub close: unsafe extern "C" fn(Krb5Context),
    pub find: unsafe extern "C" fn(Krb5Context, *const c_char, *mut RealmList) -> i32,
    pub release: unsafe extern "C" fn(Krb5Context, RealmList) -> i32,
}

impl RealmFunctions {
    /// Returns the realm that `krb5.conf` maps the host to, or an empty string if there is none.
    pub fn host_realm(&self, host: &str) -> Result<String, GssError> {
        let host = CString::new(host).map_err(|_| GssError::NullInHostName)?;
        let mut context = null_mut();
        let mut list = null_mut();
        let mut realm = String::new();
        // SAFETY: the context and the list are used only after they were created successfully. The
        // list's first entry is either null or a C string, which is copied before the list is
        // freed.
        unsafe {
            if (self.open)(&mut context) != 0 {
                return Err(GssError::UnreadableConfig);
            }
            if (self.find)(context, host.as_ptr(), &mut list) == 0 {
                if !(*list).is_null() {
                    realm = CStr::from_ptr(*list).to_string_lossy().into_owned();
                }
                (self.release)(context, list);
            }
            (self.close)(context);
        }
        Ok(realm)
    }
}
