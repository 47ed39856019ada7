//! The blocking functions in `zookeeper.h`, which only the multithreaded library provides.
//!
//! Output arguments are written only if the result is `ZOK`.

use std::ffi::{c_char, c_int, c_void};

use zk_wire::{Op, Reader};

use super::abi::*;
use super::api::{alive, code};
use super::completion::{self, decode_reply};
use super::request::{self, CreateArgs, EncodeResult, RemoveWatchesArgs, default_watcher, watcher};
use super::zoo::CompatClient;
use super::{memory, multi, paths};

/// Builds and sends a request, waits for the reply, and passes its body to `read_reply`.
fn wait(
    zh: *const CompatClient,
    build_request: impl FnOnce(&CompatClient) -> EncodeResult,
    read_reply: impl FnOnce(&CompatClient, &mut Reader<'_>) -> Option<()>,
) -> c_int {
    code(alive(zh).and_then(|zoo| {
        let (rc, body) = build_request(&zoo)?.send_and_wait(&zoo);
        decode_reply(rc, || read_reply(&zoo, &mut Reader::new(&body))).map(|()| rc::OK)
    }))
}

fn ignore_reply(_: &CompatClient, _: &mut Reader<'_>) -> Option<()> {
    Some(())
}

/// Works like `wait` for a request whose reply is a stat.
fn wait_for_stat(
    zh: *const CompatClient,
    stat: *mut Stat,
    build_request: impl FnOnce(&CompatClient) -> EncodeResult,
) -> c_int {
    wait(zh, build_request, |_, reader| {
        memory::put(stat, memory::decode_stat(reader)?);
        Some(())
    })
}

fn create(
    zh: *const CompatClient,
    create: &CreateArgs,
    buffer: (*mut c_char, c_int),
    stat: *mut Stat,
) -> c_int {
    wait(
        zh,
        |zoo| request::create(zoo, create),
        |zoo, reader| {
            let path = paths::decode(zoo.chroot(), reader)?;
            if create.wants_stat {
                memory::put(stat, memory::decode_stat(reader)?);
            }
            memory::put_text(buffer.0, buffer.1, path.as_bytes());
            Some(())
        },
    )
}

/// Copies a znode's data and stat to the caller's buffers, truncating data that does not fit.
fn copy_data(
    reader: &mut Reader<'_>,
    buffer: *mut c_char,
    length: *mut c_int,
    stat: *mut Stat,
) -> Option<()> {
    let (value, value_stat) = completion::decode_data_and_stat(reader)?;
    let capacity = memory::get(length).unwrap_or(0);
    let count = value.map_or(-1, |value| memory::put_bytes(buffer, capacity, value) as c_int);
    memory::put(length, count);
    memory::put(stat, value_stat);
    Some(())
}

fn get(
    zh: *const CompatClient,
    buffer: *mut c_char,
    length: *mut c_int,
    stat: *mut Stat,
    build_request: impl FnOnce(&CompatClient) -> EncodeResult,
) -> c_int {
    if length.is_null() {
        return rc::BAD_ARGUMENTS;
    }
    wait(zh, build_request, |_, reader| copy_data(reader, buffer, length, stat))
}

fn children(
    zh: *const CompatClient,
    strings: *mut StringVector,
    stat: Option<*mut Stat>,
    build_request: impl FnOnce(&CompatClient) -> EncodeResult,
) -> c_int {
    wait(zh, build_request, |_, reader| {
        let mut names = memory::decode_string_vector(reader)?;
        if let Some(stat_out) = stat {
            let Some(stat) = memory::decode_stat(reader) else {
                memory::free_strings(&mut names);
                return None;
            };
            memory::put(stat_out, stat);
        }
        if strings.is_null() {
            memory::free_strings(&mut names);
        } else {
            memory::put(strings, names);
        }
        Some(())
    })
}

fn remove(zh: *const CompatClient, removal: &RemoveWatchesArgs) -> c_int {
    code(alive(zh).and_then(|zoo| match request::remove_watches(&zoo, removal)? {
        Some(request) => Ok(request.send_and_wait(&zoo).0),
        None => Ok(rc::OK),
    }))
}

export! {
    /// Creates a znode, and writes its path to `buffer`.
    fn zoo_create(
        zh: *const CompatClient,
        path: *const c_char,
        value: *const c_char,
        length: c_int,
        acl: *const AclVector,
        mode: c_int,
        buffer: *mut c_char,
        size: c_int,
    ) -> c_int [rc::SYSTEM_ERROR] {
        let args = CreateArgs { path, value, length, acl, mode, ttl: -1, wants_stat: false };
        create(zh, &args, (buffer, size), std::ptr::null_mut())
    }

    /// Creates a znode with a time to live, and writes its path to `buffer`.
    fn zoo_create_ttl(
        zh: *const CompatClient,
        path: *const c_char,
        value: *const c_char,
        length: c_int,
        acl: *const AclVector,
        mode: c_int,
        ttl: i64,
        buffer: *mut c_char,
        size: c_int,
    ) -> c_int [rc::SYSTEM_ERROR] {
        let args = CreateArgs { path, value, length, acl, mode, ttl, wants_stat: false };
        create(zh, &args, (buffer, size), std::ptr::null_mut())
    }

    /// Creates a znode, and retrieves its path and stat.
    fn zoo_create2(
        zh: *const CompatClient,
        path: *const c_char,
        value: *const c_char,
        length: c_int,
        acl: *const AclVector,
        mode: c_int,
        buffer: *mut c_char,
        size: c_int,
        stat: *mut Stat,
    ) -> c_int [rc::SYSTEM_ERROR] {
        let args = CreateArgs { path, value, length, acl, mode, ttl: -1, wants_stat: true };
        create(zh, &args, (buffer, size), stat)
    }

    /// Creates a znode with a time to live, and retrieves its path and stat.
    fn zoo_create2_ttl(
        zh: *const CompatClient,
        path: *const c_char,
        value: *const c_char,
        length: c_int,
        acl: *const AclVector,
        mode: c_int,
        ttl: i64,
        buffer: *mut c_char,
        size: c_int,
        stat: *mut Stat,
    ) -> c_int [rc::SYSTEM_ERROR] {
        let args = CreateArgs { path, value, length, acl, mode, ttl, wants_stat: true };
        create(zh, &args, (buffer, size), stat)
    }

    /// Deletes a znode.
    fn zoo_delete(
        zh: *const CompatClient,
        path: *const c_char,
        version: c_int,
    ) -> c_int [rc::SYSTEM_ERROR] {
        wait(zh, |zoo| request::with_path_and_int(zoo, Op::DELETE, path, version), ignore_reply)
    }

    /// Checks whether a znode exists.
    fn zoo_exists(
        zh: *const CompatClient,
        path: *const c_char,
        watch: c_int,
        stat: *mut Stat,
    ) -> c_int [rc::SYSTEM_ERROR] {
        wait_for_stat(zh, stat, |zoo| {
            request::read(zoo, Op::EXISTS, path, default_watcher(zoo, watch))
        })
    }

    /// Reads a znode's data and stat.
    fn zoo_get(
        zh: *const CompatClient,
        path: *const c_char,
        watch: c_int,
        buffer: *mut c_char,
        length: *mut c_int,
        stat: *mut Stat,
    ) -> c_int [rc::SYSTEM_ERROR] {
        get(zh, buffer, length, stat, |zoo| {
            request::read(zoo, Op::GET_DATA, path, default_watcher(zoo, watch))
        })
    }

    /// Reads the ensemble's configuration.
    fn zoo_getconfig(
        zh: *const CompatClient,
        watch: c_int,
        buffer: *mut c_char,
        length: *mut c_int,
        stat: *mut Stat,
    ) -> c_int [rc::SYSTEM_ERROR] {
        get(zh, buffer, length, stat, |zoo| request::get_config(default_watcher(zoo, watch)))
    }

    /// Lists a znode's children.
    fn zoo_get_children(
        zh: *const CompatClient,
        path: *const c_char,
        watch: c_int,
        strings: *mut StringVector,
    ) -> c_int [rc::SYSTEM_ERROR] {
        children(zh, strings, None, |zoo| {
            request::read(zoo, Op::GET_CHILDREN, path, default_watcher(zoo, watch))
        })
    }

    /// Reads a znode's child list and stat.
    fn zoo_get_children2(
        zh: *const CompatClient,
        path: *const c_char,
        watch: c_int,
        strings: *mut StringVector,
        stat: *mut Stat,
    ) -> c_int [rc::SYSTEM_ERROR] {
        children(zh, strings, Some(stat), |zoo| {
            request::read(zoo, Op::GET_CHILDREN2, path, default_watcher(zoo, watch))
        })
    }

    /// Checks whether a znode exists, and sets a watch with a custom watcher.
    fn zoo_wexists(
        zh: *const CompatClient,
        path: *const c_char,
        function: Option<WatcherFn>,
        context: *mut c_void,
        stat: *mut Stat,
    ) -> c_int [rc::SYSTEM_ERROR] {
        wait_for_stat(zh, stat, |zoo| {
            request::read(zoo, Op::EXISTS, path, watcher(function, context))
        })
    }

    /// Reads a znode's data and stat, and sets a watch with a custom watcher.
    fn zoo_wget(
        zh: *const CompatClient,
        path: *const c_char,
        function: Option<WatcherFn>,
        context: *mut c_void,
        buffer: *mut c_char,
        length: *mut c_int,
        stat: *mut Stat,
    ) -> c_int [rc::SYSTEM_ERROR] {
        get(zh, buffer, length, stat, |zoo| {
            request::read(zoo, Op::GET_DATA, path, watcher(function, context))
        })
    }

    /// Reads the ensemble's configuration, and sets a watch with a custom watcher.
    fn zoo_wgetconfig(
        zh: *const CompatClient,
        function: Option<WatcherFn>,
        context: *mut c_void,
        buffer: *mut c_char,
        length: *mut c_int,
        stat: *mut Stat,
    ) -> c_int [rc::SYSTEM_ERROR] {
        get(zh, buffer, length, stat, |_| request::get_config(watcher(function, context)))
    }

    /// Lists a znode's children, and sets a watch with a custom watcher.
    fn zoo_wget_children(
        zh: *const CompatClient,
        path: *const c_char,
        function: Option<WatcherFn>,
        context: *mut c_void,
        strings: *mut StringVector,
    ) -> c_int [rc::SYSTEM_ERROR] {
        children(zh, strings, None, |zoo| {
            request::read(zoo, Op::GET_CHILDREN, path, watcher(function, context))
        })
    }

    /// Reads a znode's child list and stat, and sets a watch with a custom watcher.
    fn zoo_wget_children2(
        zh: *const CompatClient,
        path: *const c_char,
        function: Option<WatcherFn>,
        context: *mut c_void,
        strings: *mut StringVector,
        stat: *mut Stat,
    ) -> c_int [rc::SYSTEM_ERROR] {
        children(zh, strings, Some(stat), |zoo| {
            request::read(zoo, Op::GET_CHILDREN2, path, watcher(function, context))
        })
    }

    /// Changes the ensemble's membership, and writes the new configuration to `buffer`.
    fn zoo_reconfig(
        zh: *const CompatClient,
        joining: *const c_char,
        leaving: *const c_char,
        members: *const c_char,
        version: i64,
        buffer: *mut c_char,
        length: *mut c_int,
        stat: *mut Stat,
    ) -> c_int [rc::SYSTEM_ERROR] {
        get(zh, buffer, length, stat, |_| {
            request::reconfig(joining, leaving, members, version)
        })
    }

    /// Sets a znode's data.
    fn zoo_set(
        zh: *const CompatClient,
        path: *const c_char,
        value: *const c_char,
        length: c_int,
        version: c_int,
    ) -> c_int [rc::SYSTEM_ERROR] {
        wait(zh, |zoo| request::set_data(zoo, path, (value, length), version), ignore_reply)
    }

    /// Sets a znode's data, and retrieves its new stat.
    fn zoo_set2(
        zh: *const CompatClient,
        path: *const c_char,
        value: *const c_char,
        length: c_int,
        version: c_int,
        stat: *mut Stat,
    ) -> c_int [rc::SYSTEM_ERROR] {
        wait_for_stat(zh, stat, |zoo| request::set_data(zoo, path, (value, length), version))
    }

    /// Reads a znode's ACL and stat.
    fn zoo_get_acl(
        zh: *const CompatClient,
        path: *const c_char,
        acl: *mut AclVector,
        stat: *mut Stat,
    ) -> c_int [rc::SYSTEM_ERROR] {
        wait(
            zh,
            |zoo| request::with_path(zoo, Op::GET_ACL, path),
            |_, reader| {
                let mut entries = memory::decode_acl_vector(reader)?;
                let Some(node_stat) = memory::decode_stat(reader) else {
                    memory::free_acl(&mut entries);
                    return None;
                };
                memory::put(stat, node_stat);
                if acl.is_null() {
                    memory::free_acl(&mut entries);
                } else {
                    memory::put(acl, entries);
                }
                Some(())
            },
        )
    }

    /// Replaces a znode's ACL.
    fn zoo_set_acl(
        zh: *const CompatClient,
        path: *const c_char,
        version: c_int,
        acl: *const AclVector,
    ) -> c_int [rc::SYSTEM_ERROR] {
        wait(zh, |zoo| request::set_acl(zoo, path, version, acl), ignore_reply)
    }

    /// Executes several operations atomically.
    fn zoo_multi(
        zh: *const CompatClient,
        count: c_int,
        ops: *const ZooOp,
        results: *mut ZooOpResult,
    ) -> c_int [rc::SYSTEM_ERROR] {
        code(alive(zh).and_then(|zoo| {
            let (request, targets) = request::multi(&zoo, count, ops, results)?;
            let (rc, body) = request.send_and_wait(&zoo);
            Ok(multi::finish(&targets, zoo.chroot(), rc, &body))
        }))
    }

    /// Removes one watcher from a path.
    fn zoo_remove_watches(
        zh: *const CompatClient,
        path: *const c_char,
        kind: c_int,
        function: Option<WatcherFn>,
        context: *mut c_void,
        local: c_int,
    ) -> c_int [rc::SYSTEM_ERROR] {
        let watcher = watcher(function, context);
        remove(zh, &RemoveWatchesArgs { path, kind, watcher, all: false, local: local != 0 })
    }

    /// Removes all watchers from a path.
    fn zoo_remove_all_watches(
        zh: *const CompatClient,
        path: *const c_char,
        kind: c_int,
        local: c_int,
    ) -> c_int [rc::SYSTEM_ERROR] {
        remove(zh, &RemoveWatchesArgs { path, kind, watcher: None, all: true, local: local != 0 })
    }
}
