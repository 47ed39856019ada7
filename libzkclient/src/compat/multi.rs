//! Encodes multi requests, and decodes their replies into the application's result array.
//!
//! As the C API requires, the application's buffers are not written until the result is delivered.

use std::ffi::{c_char, c_int};
use std::ptr::null_mut;

use zk_wire::multi::{encode_end, encode_header};
use zk_wire::{Op, Reader, Writer};

use super::abi::*;
use super::memory;
use super::paths;

/// The application's output buffer for one operation.
#[derive(Clone, Copy, Debug)]
enum OpOutput {
    /// A buffer for the created path, and the buffer's size.
    Path(*mut c_char, c_int),
    Stat(*mut Stat),
    Nothing,
}

/// The application's output buffers for all operations in a multi.
#[derive(Debug)]
pub struct MultiOutputs {
    targets: Vec<OpOutput>,
    results: *mut ZooOpResult,
}

/// Appends the encoded request to `out`. On failure, returns the error code for the C caller.
pub fn encode(
    chroot: &[u8],
    ops: &[ZooOp],
    results: *mut ZooOpResult,
    out: &mut Vec<u8>,
) -> Result<MultiOutputs, c_int> {
    if !ops.is_empty() && results.is_null() {
        return Err(rc::BAD_ARGUMENTS);
    }

    let mut targets = Vec::with_capacity(ops.len());
    for op in ops {
        encode_header(out, op.kind, false, -1);
        targets.push(encode_operation(chroot, op, out)?);
    }

    encode_end(out);
    Ok(MultiOutputs { targets, results })
}

fn encode_operation(chroot: &[u8], op: &ZooOp, out: &mut Vec<u8>) -> Result<OpOutput, c_int> {
    match Op(op.kind) {
        Op::CREATE | Op::CREATE_CONTAINER => {
            // SAFETY: `op.kind` selects this union member, and every bit pattern is valid for it.
            let op = unsafe { op.branch.create };
            let path = paths::server_path(chroot, memory::c_str(op.path), is_sequential(op.flags))?;
            out.put_buffer(Some(&path));
            out.put_buffer(memory::bytes(op.data, op.datalen));
            memory::encode_acl(op.acl, out);
            out.put_int(op.flags);
            Ok(OpOutput::Path(op.buf, op.buflen))
        }
        Op::DELETE | Op::CHECK => {
            // SAFETY: `op.kind` selects this union member, and every bit pattern is valid for it.
            let op = unsafe { op.branch.version };
            out.put_buffer(Some(&paths::server_path(chroot, memory::c_str(op.path), false)?));
            out.put_int(op.version);
            Ok(OpOutput::Nothing)
        }
        Op::SET_DATA => {
            // SAFETY: `op.kind` selects this union member, and every bit pattern is valid for it.
            let op = unsafe { op.branch.set };
            out.put_buffer(Some(&paths::server_path(chroot, memory::c_str(op.path), false)?));
            out.put_buffer(memory::bytes(op.data, op.datalen));
            out.put_int(op.version);
            Ok(OpOutput::Stat(op.stat))
        }
        _ => Err(rc::UNIMPLEMENTED),
    }
}

/// Returns whether a create mode makes the server append a sequence number to the path.
pub fn is_sequential(mode: c_int) -> bool {
    matches!(mode, 2 | 3 | 6)
}

/// Writes each operation's result to the application's buffers, and returns the overall result
/// code.
pub fn finish(multi: &MultiOutputs, chroot: &[u8], rc: c_int, body: &[u8]) -> c_int {
    let code = match rc {
        rc::OK => write_results(multi, chroot, body).unwrap_or(rc::MARSHALLING_ERROR),
        rc => rc,
    };
    // Without a valid reply, every operation gets the error of the whole multi.
    if rc != rc::OK || code == rc::MARSHALLING_ERROR {
        for index in 0..multi.targets.len() {
            write_error(multi, index, code);
        }
    }
    code
}

fn write_error(multi: &MultiOutputs, index: usize, err: c_int) {
    let result = ZooOpResult { err, value: null_mut(), valuelen: 0, stat: null_mut() };
    memory::put(multi.results.wrapping_add(index), result);
}

/// Decodes the reply into the application's buffers. Returns the code of the first failed
/// operation, `ZOK` if none failed, or `None` if the reply is malformed.
fn write_results(multi: &MultiOutputs, chroot: &[u8], body: &[u8]) -> Option<c_int> {
    let mut reader = Reader::new(body);
    let mut first_error = rc::OK;
    for (index, target) in multi.targets.iter().enumerate() {
        let kind = Op(reader.int("type").ok()?);
        let _done = reader.boolean("done").ok()?;
        let _err = reader.int("err").ok()?;
        if kind == Op::ERROR {
            let err = reader.int("error").ok()?;
            write_error(multi, index, err);
            if first_error == rc::OK && err != rc::OK && err != rc::RUNTIME_INCONSISTENCY {
                first_error = err;
            }
            continue;
        }

        let mut result =
            ZooOpResult { err: rc::OK, value: null_mut(), valuelen: 0, stat: null_mut() };
        match (kind, target) {
            (Op::CREATE | Op::CREATE2 | Op::CREATE_CONTAINER, OpOutput::Path(buffer, size)) => {
                let path = paths::decode(chroot, &mut reader)?;
                // Servers reply to `createContainer` with a `create2` result.
                if kind == Op::CREATE2 {
                    memory::decode_stat(&mut reader)?;
                }
                memory::put_text(*buffer, *size, path.as_bytes());
                result.value = *buffer;
                result.valuelen = *size;
            }
            (Op::SET_DATA, OpOutput::Stat(stat)) => {
                memory::put(*stat, memory::decode_stat(&mut reader)?);
                result.stat = *stat;
            }
            (Op::DELETE | Op::CHECK, OpOutput::Nothing) => {}
            _ => return None,
        }
        memory::put(multi.results.wrapping_add(index), result);
    }
    Some(first_error)
}
