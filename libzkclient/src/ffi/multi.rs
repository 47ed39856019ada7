//! The C functions for multi requests, which combine several writes or reads in one call.

use std::ffi::{c_char, c_void};

use zk_wire::{Acl, Op};

use super::boundary::{array_arg, bytes_arg, str_arg};
use super::call::{run_request, zkc_call_t};
use super::data::parse_mode;
use super::registry::zkc_client_t;
use super::result::zkc_result_t;
use super::types::{parse_acl, zkc_acl_t};
use crate::api::multi::{Outcome, Read, Write, check_reads, check_writes, multi, multi_read};
use crate::error::{Error, Result};

/// Creates a znode, using `path`, `data`, `length`, `acl`, `acl_count`, `mode` and `ttl_ms`.
pub const ZKC_OP_CREATE: i32 = 1;
/// Deletes a znode, using `path` and `version`.
pub const ZKC_OP_DELETE: i32 = 2;
/// Sets a znode's data, using `path`, `data`, `length` and `version`.
pub const ZKC_OP_SET: i32 = 5;
/// Checks that the znode at `path` exists and has the given `version`.
pub const ZKC_OP_CHECK: i32 = 13;
/// Reads the data and stat of the znode at `path`. Only `zkc_multi_read` accepts this operation.
pub const ZKC_OP_GET: i32 = 4;
/// Lists the children of the znode at `path`. Only `zkc_multi_read` accepts this operation.
pub const ZKC_OP_CHILDREN: i32 = 8;

/// One operation in a multi. Zero the struct before you fill it in. Fields that the operation does
/// not use are ignored. The struct needs to stay valid only until the call returns.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct zkc_op_t {
    /// The operation type, as a `ZKC_OP_*` value.
    pub op: i32,
    /// The znode's expected version, or -1 to match any version.
    pub version: i32,
    /// The path of the znode.
    pub path: *const c_char,
    /// The data to store. Use NULL and a `length` of 0 to store null data.
    pub data: *const c_void,
    /// The size of `data` in bytes.
    pub length: usize,
    /// The new znode's ACL. Use NULL and an `acl_count` of 0 for the handle's `default_acl`.
    pub acl: *const zkc_acl_t,
    /// The number of entries in `acl`.
    pub acl_count: usize,
    /// The create mode, such as `ZKC_PERSISTENT`.
    pub mode: i32,
    /// A reserved field, which must be 0.
    pub reserved: i32,
    /// The time to live, which must be positive for a TTL mode and 0 otherwise.
    pub ttl_ms: i64,
}

/// Converts one operation of `zkc_multi`. `acl` is the operation's ACL, already converted.
///
/// # Safety
/// The pointers in `op` must be valid or NULL.
unsafe fn parse_write<'a>(op: &zkc_op_t, acl: &'a [Acl]) -> Result<Write<'a>> {
    // SAFETY: the caller guarantees that each pointer is valid or NULL.
    let path = unsafe { str_arg("op.path", op.path) }?;
    // SAFETY: the caller guarantees that each pointer is valid or NULL.
    let data = || unsafe { bytes_arg("op.data", op.data, op.length) };
    Ok(match op.op {
        ZKC_OP_CREATE => {
            Write::Create { path, data: data()?, acl, mode: parse_mode(op.mode, op.ttl_ms)? }
        }
        ZKC_OP_DELETE => Write::Delete(path, op.version),
        ZKC_OP_SET => Write::Set(path, data()?, op.version),
        ZKC_OP_CHECK => Write::Check(path, op.version),
        other => {
            let reason = format!("zkc_multi does not support operation {other}");
            return Err(Error::argument("op.op", reason));
        }
    })
}

/// Returns a closure that builds the result of these operations.
///
/// The closure owns copies of the paths for error messages, because the caller may free `ops`
/// before a completion runs. Invalid arguments are ignored here, since the call itself rejects
/// them.
///
/// # Safety
/// `ops` must be NULL, or point to `count` operations whose pointers are valid or NULL.
unsafe fn result_builder(
    ops: *const zkc_op_t,
    count: usize,
) -> impl FnOnce(Vec<Outcome>) -> zkc_result_t + Send + 'static {
    let mut operations = Vec::new();
    // SAFETY: the caller guarantees that each pointer is valid or NULL.
    let ops = unsafe { array_arg("ops", ops, count) }.unwrap_or_default();
    for op in ops {
        // SAFETY: the caller guarantees that each pointer is valid or NULL.
        let Ok(path) = (unsafe { str_arg("op.path", op.path) }) else { break };
        // The `ZKC_OP_*` constants are the protocol's opcodes.
        operations.push((Op(op.op), path.to_owned()));
    }
    move |outcomes| zkc_result_t::with_outcomes(outcomes, &operations)
}

/// Executes several operations atomically. Use `zkc_result_item` to read the result of each.
///
/// If an operation fails, none takes effect. The call returns that operation's error code, and the
/// error message names its index, type and path. Earlier operations report `ZKC_OK`, and later ones
/// report `ZKC_RUNTIME_INCONSISTENCY`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_multi(
    client: *mut zkc_client_t,
    ops: *const zkc_op_t,
    count: usize,
    call: *const zkc_call_t,
    out: *mut *mut zkc_result_t,
) -> i32 {
    let acls: &mut Vec<Vec<Acl>> = &mut Vec::new();
    let writes: &mut Vec<Write<'_>> = &mut Vec::new();
    // SAFETY: the C API requires every pointer argument to be valid or NULL. The request is encoded
    // before this function returns, so no borrow outlives the call.
    unsafe {
        run_request(client, call, out, result_builder(ops, count), |entry, _| {
            let ops = array_arg("ops", ops, count)?;
            for op in ops {
                acls.push(match op.op {
                    ZKC_OP_CREATE => parse_acl(op.acl, op.acl_count, entry.client.default_acl())?,
                    _ => Vec::new(),
                });
            }
            for (op, acl) in ops.iter().zip(acls.iter()) {
                writes.push(parse_write(op, acl)?);
            }
            check_writes(&entry.client, writes)?;
            Ok(multi(writes))
        })
    }
}

/// Reads several znodes at the same point in time. Use `zkc_result_item` to get each result.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_multi_read(
    client: *mut zkc_client_t,
    ops: *const zkc_op_t,
    count: usize,
    call: *const zkc_call_t,
    out: *mut *mut zkc_result_t,
) -> i32 {
    let reads: &mut Vec<Read<'_>> = &mut Vec::new();
    // SAFETY: the C API requires every pointer argument to be valid or NULL. The request is encoded
    // before this function returns, so no borrow outlives the call.
    unsafe {
        run_request(client, call, out, result_builder(ops, count), |entry, _| {
            for op in array_arg("ops", ops, count)? {
                let path = str_arg("op.path", op.path)?;
                reads.push(match op.op {
                    ZKC_OP_GET => Read::Get(path),
                    ZKC_OP_CHILDREN => Read::Children(path),
                    other => {
                        let reason = format!("zkc_multi_read does not support operation {other}");
                        return Err(Error::argument("op.op", reason));
                    }
                });
            }
            check_reads(&entry.client, reads)?;
            Ok(multi_read(reads))
        })
    }
}
