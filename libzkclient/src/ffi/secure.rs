//! What the options of a handle ask for of TLS and SASL.

use std::ffi::c_char;

use super::border::text_or_none;
use super::client::{ZKC_OPEN_ANY_NAME, zkc_options_t};
use crate::error::{Error, Result};
use crate::security::{Sasl, Source, Tls};

/// # Safety
/// The pointers in `options` are as the header requires.
pub(super) unsafe fn tls(options: &zkc_options_t) -> Result<Option<Tls>> {
    // SAFETY: as promised by the caller.
    let read = |name, text: *const c_char| unsafe { text_or_none(name, text) };
    let source = |name, text| read(name, text).map(|text| text.map(Source::of));
    let Some(ca) = source("options.tls_ca", options.tls_ca)? else {
        if !options.tls_certificate.is_null() || !options.tls_key.is_null() {
            return Err(Error::argument("options.tls_ca", "NULL, and a certificate is given"));
        }
        return Ok(None);
    };
    let password = |name, text| read(name, text).map(|text| text.unwrap_or_default().to_owned());
    Ok(Some(Tls {
        ca,
        ca_password: password("options.tls_ca_password", options.tls_ca_password)?,
        certificate: source("options.tls_certificate", options.tls_certificate)?,
        key: source("options.tls_key", options.tls_key)?,
        password: password("options.tls_password", options.tls_password)?,
        checks_names: options.flags & ZKC_OPEN_ANY_NAME == 0,
    }))
}

/// # Safety
/// The pointers in `options` are as the header requires.
pub(super) unsafe fn sasl(options: &zkc_options_t) -> Result<Option<Sasl>> {
    // SAFETY: as promised by the caller.
    let read = |name, text: *const c_char| unsafe { text_or_none(name, text) };
    let user = read("options.sasl_user", options.sasl_user)?;
    let service = read("options.kerberos_service", options.kerberos_service)?;
    match (user, service) {
        (None, None) => Ok(None),
        (Some(user), None) => {
            let password = read("options.sasl_password", options.sasl_password)?;
            let password =
                password.ok_or_else(|| Error::argument("options.sasl_password", "NULL"))?;
            Ok(Some(Sasl::Digest { user: user.to_owned(), password: password.to_owned() }))
        }
        (None, Some(service)) => {
            let keytab = read("options.kerberos_keytab", options.kerberos_keytab)?;
            let principal = read("options.kerberos_principal", options.kerberos_principal)?;
            Ok(Some(Sasl::Kerberos {
                service: service.to_owned(),
                keytab: keytab.map(Into::into),
                principal: principal.map(str::to_owned),
            }))
        }
        (Some(_), Some(_)) => {
            let why = "given beside sasl_user; a handle authenticates in one way";
            Err(Error::argument("options.kerberos_service", why))
        }
    }
}
