//! The realm of a host, by the Kerberos library below GSSAPI.
//!
//! GSSAPI finds the realm only for a name that it first sends through DNS, forward and reverse.

use std::ffi::{CStr, CString, c_char, c_void};
use std::ptr::null_mut;

type Context = *mut c_void;
/// Texts, with a null after the last.
type List = *mut *mut c_char;

/// The functions of the library, with the types of its header. They return 0 for success.
pub struct Realms {
    pub open: unsafe extern "C" fn(*mut Context) -> i32,
    pub close: unsafe extern "C" fn(Context),
    pub find: unsafe extern "C" fn(Context, *const c_char, *mut List) -> i32,
    pub release: unsafe extern "C" fn(Context, List) -> i32,
}

impl Realms {
    /// Empty if `krb5.conf` gives the host no realm.
    pub fn of(&self, host: &str) -> Result<String, String> {
        let host = CString::new(host).map_err(|_| "the host contains a zero byte")?;
        let mut context = null_mut();
        let mut list = null_mut();
        let mut realm = String::new();
        // SAFETY: the context is used only if it was opened, and the list only if it was filled. Its
        // first entry is null or a text, which is copied before the list is released.
        unsafe {
            if (self.open)(&mut context) != 0 {
                return Err("krb5.conf cannot be read; kinit shows the reason".to_string());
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
