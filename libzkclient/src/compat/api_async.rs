//! The asynchronous functions in `zookeeper.h`, which pass their result to a completion callback.
//!
//! The return code only reports whether the request was accepted. If it was, the completion is
//! called exactly once.

use std::ffi::{c_char, c_int, c_void};

use zk_wire::Op;

use super::abi::*;
use super::api::{alive, code};
use super::completion::CompletionFn;
use super::request::{self, CreateArgs, EncodeResult, RemoveWatchesArgs, default_watcher, watcher};
use super::zoo::CompatClient;

/// Builds and sends an asynchronous request. Returns `ZBADARGUMENTS` if `completion` is NULL.
fn call<F>(
    zh: *const CompatClient,
    completion: Option<F>,
    data: *const c_void,
    shape: impl FnOnce(F) -> CompletionFn,
    build_request: impl FnOnce(&CompatClient) -> EncodeResult,
) -> c_int {
    code(alive(zh).and_then(|zoo| {
        let completion = completion.ok_or(rc::BAD_ARGUMENTS)?;
        Ok(build_request(&zoo)?.send_async(&zoo, shape(completion), data))
    }))
}

export! {
    /// Creates a znode, and passes its path to the completion.
    fn zoo_acreate(
        zh: *const CompatClient,
        path: *const c_char,
        value: *const c_char,
        length: c_int,
        acl: *const AclVector,
        mode: c_int,
        completion: Option<StringFn>,
        data: *const c_void,
    ) -> c_int [rc::SYSTEM_ERROR] {
        let create = CreateArgs { path, value, length, acl, mode, ttl: -1, wants_stat: false };
        call(zh, completion, data, CompletionFn::String, |zoo| request::create(zoo, &create))
    }

    /// Creates a znode with a time to live, and passes its path to the completion.
    fn zoo_acreate_ttl(
        zh: *const CompatClient,
        path: *const c_char,
        value: *const c_char,
        length: c_int,
        acl: *const AclVector,
        mode: c_int,
        ttl: i64,
        completion: Option<StringFn>,
        data: *const c_void,
    ) -> c_int [rc::SYSTEM_ERROR] {
        let create = CreateArgs { path, value, length, acl, mode, ttl, wants_stat: false };
        call(zh, completion, data, CompletionFn::String, |zoo| request::create(zoo, &create))
    }

    /// Creates a znode, and passes its path and stat to the completion.
    fn zoo_acreate2(
        zh: *const CompatClient,
        path: *const c_char,
        value: *const c_char,
        length: c_int,
        acl: *const AclVector,
        mode: c_int,
        completion: Option<StringStatFn>,
        data: *const c_void,
    ) -> c_int [rc::SYSTEM_ERROR] {
        let create = CreateArgs { path, value, length, acl, mode, ttl: -1, wants_stat: true };
        call(zh, completion, data, CompletionFn::StringStat, |zoo| request::create(zoo, &create))
    }

    /// Creates a znode with a time to live, and passes its path and stat to the completion.
    fn zoo_acreate2_ttl(
        zh: *const CompatClient,
        path: *const c_char,
        value: *const c_char,
        length: c_int,
        acl: *const AclVector,
        mode: c_int,
        ttl: i64,
        completion: Option<StringStatFn>,
        data: *const c_void,
    ) -> c_int [rc::SYSTEM_ERROR] {
        let create = CreateArgs { path, value, length, acl, mode, ttl, wants_stat: true };
        call(zh, completion, data, CompletionFn::StringStat, |zoo| request::create(zoo, &create))
    }

    /// Deletes a znode.
    fn zoo_adelete(
        zh: *const CompatClient,
        path: *const c_char,
        version: c_int,
        completion: Option<VoidFn>,
        data: *const c_void,
    ) -> c_int [rc::SYSTEM_ERROR] {
        call(zh, completion, data, CompletionFn::Void, |zoo| {
            request::with_path_and_int(zoo, Op::DELETE, path, version)
        })
    }

    /// Checks whether a znode exists.
    fn zoo_aexists(
        zh: *const CompatClient,
        path: *const c_char,
        watch: c_int,
        completion: Option<StatFn>,
        data: *const c_void,
    ) -> c_int [rc::SYSTEM_ERROR] {
        call(zh, completion, data, CompletionFn::Stat, |zoo| {
            request::read(zoo, Op::EXISTS, path, default_watcher(zoo, watch))
        })
    }

    /// Checks whether a znode exists, and sets a watch with a custom watcher.
    fn zoo_awexists(
        zh: *const CompatClient,
        path: *const c_char,
        function: Option<WatcherFn>,
        context: *mut c_void,
        completion: Option<StatFn>,
        data: *const c_void,
    ) -> c_int [rc::SYSTEM_ERROR] {
        call(zh, completion, data, CompletionFn::Stat, |zoo| {
            request::read(zoo, Op::EXISTS, path, watcher(function, context))
        })
    }

    /// Reads a znode's data and stat.
    fn zoo_aget(
        zh: *const CompatClient,
        path: *const c_char,
        watch: c_int,
        completion: Option<DataFn>,
        data: *const c_void,
    ) -> c_int [rc::SYSTEM_ERROR] {
        call(zh, completion, data, CompletionFn::Data, |zoo| {
            request::read(zoo, Op::GET_DATA, path, default_watcher(zoo, watch))
        })
    }

    /// Reads a znode's data and stat, and sets a watch with a custom watcher.
    fn zoo_awget(
        zh: *const CompatClient,
        path: *const c_char,
        function: Option<WatcherFn>,
        context: *mut c_void,
        completion: Option<DataFn>,
        data: *const c_void,
    ) -> c_int [rc::SYSTEM_ERROR] {
        call(zh, completion, data, CompletionFn::Data, |zoo| {
            request::read(zoo, Op::GET_DATA, path, watcher(function, context))
        })
    }

    /// Lists a znode's children.
    fn zoo_aget_children(
        zh: *const CompatClient,
        path: *const c_char,
        watch: c_int,
        completion: Option<StringsFn>,
        data: *const c_void,
    ) -> c_int [rc::SYSTEM_ERROR] {
        call(zh, completion, data, CompletionFn::Strings, |zoo| {
            request::read(zoo, Op::GET_CHILDREN, path, default_watcher(zoo, watch))
        })
    }

    /// Lists a znode's children, and sets a watch with a custom watcher.
    fn zoo_awget_children(
        zh: *const CompatClient,
        path: *const c_char,
        function: Option<WatcherFn>,
        context: *mut c_void,
        completion: Option<StringsFn>,
        data: *const c_void,
    ) -> c_int [rc::SYSTEM_ERROR] {
        call(zh, completion, data, CompletionFn::Strings, |zoo| {
            request::read(zoo, Op::GET_CHILDREN, path, watcher(function, context))
        })
    }

    /// Reads a znode's child list and stat.
    fn zoo_aget_children2(
        zh: *const CompatClient,
        path: *const c_char,
        watch: c_int,
        completion: Option<StringsStatFn>,
        data: *const c_void,
    ) -> c_int [rc::SYSTEM_ERROR] {
        call(zh, completion, data, CompletionFn::StringsStat, |zoo| {
            request::read(zoo, Op::GET_CHILDREN2, path, default_watcher(zoo, watch))
        })
    }

    /// Reads a znode's child list and stat, and sets a watch with a custom watcher.
    fn zoo_awget_children2(
        zh: *const CompatClient,
        path: *const c_char,
        function: Option<WatcherFn>,
        context: *mut c_void,
        completion: Option<StringsStatFn>,
        data: *const c_void,
    ) -> c_int [rc::SYSTEM_ERROR] {
        call(zh, completion, data, CompletionFn::StringsStat, |zoo| {
            request::read(zoo, Op::GET_CHILDREN2, path, watcher(function, context))
        })
    }

    /// Reads the ensemble's configuration.
    fn zoo_agetconfig(
        zh: *const CompatClient,
        watch: c_int,
        completion: Option<DataFn>,
        data: *const c_void,
    ) -> c_int [rc::SYSTEM_ERROR] {
        call(zh, completion, data, CompletionFn::Data, |zoo| {
            request::get_config(default_watcher(zoo, watch))
        })
    }

    /// Reads the ensemble's configuration, and sets a watch with a custom watcher.
    fn zoo_awgetconfig(
        zh: *const CompatClient,
        function: Option<WatcherFn>,
        context: *mut c_void,
        completion: Option<DataFn>,
        data: *const c_void,
    ) -> c_int [rc::SYSTEM_ERROR] {
        call(zh, completion, data, CompletionFn::Data, |_| {
            request::get_config(watcher(function, context))
        })
    }

    /// Changes the ensemble's membership.
    fn zoo_areconfig(
        zh: *const CompatClient,
        joining: *const c_char,
        leaving: *const c_char,
        members: *const c_char,
        version: i64,
        completion: Option<DataFn>,
        data: *const c_void,
    ) -> c_int [rc::SYSTEM_ERROR] {
        call(zh, completion, data, CompletionFn::Data, |_| {
            request::reconfig(joining, leaving, members, version)
        })
    }

    /// Sets a znode's data.
    fn zoo_aset(
        zh: *const CompatClient,
        path: *const c_char,
        value: *const c_char,
        length: c_int,
        version: c_int,
        completion: Option<StatFn>,
        data: *const c_void,
    ) -> c_int [rc::SYSTEM_ERROR] {
        call(zh, completion, data, CompletionFn::Stat, |zoo| {
            request::set_data(zoo, path, (value, length), version)
        })
    }

    /// Makes the connected server catch up with the leader.
    fn zoo_async(
        zh: *const CompatClient,
        path: *const c_char,
        completion: Option<StringFn>,
        data: *const c_void,
    ) -> c_int [rc::SYSTEM_ERROR] {
        call(zh, completion, data, CompletionFn::String, |zoo| {
            request::with_path(zoo, Op::SYNC, path)
        })
    }

    /// Reads a znode's ACL and stat.
    fn zoo_aget_acl(
        zh: *const CompatClient,
        path: *const c_char,
        completion: Option<AclFn>,
        data: *const c_void,
    ) -> c_int [rc::SYSTEM_ERROR] {
        call(zh, completion, data, CompletionFn::Acl, |zoo| {
            request::with_path(zoo, Op::GET_ACL, path)
        })
    }

    /// Replaces a znode's ACL.
    fn zoo_aset_acl(
        zh: *const CompatClient,
        path: *const c_char,
        version: c_int,
        acl: *const AclVector,
        completion: Option<VoidFn>,
        data: *const c_void,
    ) -> c_int [rc::SYSTEM_ERROR] {
        call(zh, completion, data, CompletionFn::Void, |zoo| {
            request::set_acl(zoo, path, version, acl)
        })
    }

    /// Executes several operations atomically.
    fn zoo_amulti(
        zh: *const CompatClient,
        count: c_int,
        ops: *const ZooOp,
        results: *mut ZooOpResult,
        completion: Option<VoidFn>,
        data: *const c_void,
    ) -> c_int [rc::SYSTEM_ERROR] {
        code(alive(zh).and_then(|zoo| {
            let completion = completion.ok_or(rc::BAD_ARGUMENTS)?;
            let (request, multi) = request::multi(&zoo, count, ops, results)?;
            Ok(request.send_async(&zoo, CompletionFn::Multi(completion, multi), data))
        }))
    }

    /// Removes one watcher from a path.
    ///
    /// The header declares `completion` as `void_completion_t *`, but callers pass the function
    /// itself.
    fn zoo_aremove_watches(
        zh: *const CompatClient,
        path: *const c_char,
        kind: c_int,
        function: Option<WatcherFn>,
        context: *mut c_void,
        local: c_int,
        completion: Option<VoidFn>,
        data: *const c_void,
    ) -> c_int [rc::SYSTEM_ERROR] {
        let watcher = watcher(function, context);
        let removal = RemoveWatchesArgs { path, kind, watcher, all: false, local: local != 0 };
        remove(zh, &removal, completion, data)
    }

    /// Removes all watchers from a path.
    ///
    /// The header declares `completion` as `void_completion_t *`, but callers pass the function
    /// itself.
    fn zoo_aremove_all_watches(
        zh: *const CompatClient,
        path: *const c_char,
        kind: c_int,
        local: c_int,
        completion: Option<VoidFn>,
        data: *const c_void,
    ) -> c_int [rc::SYSTEM_ERROR] {
        let watcher = None;
        let removal = RemoveWatchesArgs { path, kind, watcher, all: true, local: local != 0 };
        remove(zh, &removal, completion, data)
    }
}

fn remove(
    zh: *const CompatClient,
    removal: &RemoveWatchesArgs,
    completion: Option<VoidFn>,
    data: *const c_void,
) -> c_int {
    code(alive(zh).and_then(|zoo| {
        let completion = completion.ok_or(rc::BAD_ARGUMENTS)?;
        match request::remove_watches(&zoo, removal)? {
            Some(request) => Ok(request.send_async(&zoo, CompletionFn::Void(completion), data)),
            None => {
                zoo.call_later(CompletionFn::Void(completion), data);
                Ok(rc::OK)
            }
        }
    }))
}
