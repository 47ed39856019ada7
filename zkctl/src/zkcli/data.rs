//! Implements the zkCli commands that operate on znodes.

use std::io::IsTerminal;

use zk_wire::path::child;
use zk_wire::{Acl, Code, perms};
use zkclient::calls::{AddWatchMode, Mode, WatcherType};

use super::options::ParsedOptions;
use super::{
    ZkcliError, ZkcliResult, ZkcliShell, error_at, fail, java_format, request_error, validate_path,
};
use crate::output::acl_text;
use crate::output::encoding::{from_base64, to_base64};
use crate::output::printer::printable;
use crate::output::progress::start_progress;
use crate::tree::create_mode::mode_from_flags;
use crate::tree::deletion;
use crate::tree::walk::{self, SubtreeWalk, WalkStep};

/// The maximum TTL, which must fit in 40 bits.
const TTL_MS_MAX: i64 = 0xff_ffff_ffff;

/// Parses an ACL like zkCli, which reports invalid parts and skips them.
fn parse_acl(text: &str) -> Vec<Acl> {
    let mut list = Vec::new();
    for entry in text.split(',') {
        let Some((scheme, id, letters)) = acl_text::split(entry) else {
            eprintln!("{entry} does not have the form scheme:id:perm");
            continue;
        };
        let mut bits = 0;
        for letter in letters.chars() {
            match perms::LETTERS.iter().find(|(known, _)| *known == letter) {
                Some((_, bit)) => bits |= bit,
                None => eprintln!("Unknown perm type: {letter}"),
            }
        }
        list.push(Acl::new(bits, scheme, id));
    }
    list
}

fn number<T: std::str::FromStr>(
    options: &ParsedOptions,
    name: &str,
    default: T,
) -> Result<T, ZkcliError> {
    let Some(text) = options.value(name) else { return Ok(default) };
    text.parse().or_else(|_| fail(format!("For input string: \"{text}\"")))
}

fn mode(options: &ParsedOptions) -> Result<Mode, ZkcliError> {
    let has = |name| options.has(name);
    if has("c") && (has("e") || has("s")) {
        return fail(
            "-c cannot be combined with -s or -e. Containers cannot be ephemeral or sequential.",
        );
    }
    let ttl = match options.value("t").map(str::parse::<i64>) {
        Some(Err(_)) => return fail("-t argument must be a long value"),
        ttl => ttl.and_then(Result::ok),
    };
    if ttl.is_some() && has("e") {
        return fail("TTLs cannot be used with Ephemeral znodes");
    }
    if ttl.is_some() && has("c") {
        return fail("TTLs cannot be used with Container znodes");
    }
    if ttl.is_some_and(|ms| !(1..=TTL_MS_MAX).contains(&ms)) {
        return fail(format!("ttl must be positive and cannot be larger than: {TTL_MS_MAX}"));
    }

    Ok(mode_from_flags(ttl, has("c"), has("e"), has("s")))
}

impl ZkcliShell<'_> {
    /// Prints a znode's stat if the command has the option `-s`.
    pub(super) fn print_stat_if_asked(
        &mut self,
        options: &ParsedOptions,
        stat: &zk_wire::Stat,
    ) -> ZkcliResult {
        if options.has("s") {
            write!(self.out, "{}", java_format::stat(stat))?;
        }
        Ok(())
    }

    pub(super) fn create(&mut self, options: &ParsedOptions) -> ZkcliResult {
        let mode = mode(options)?;
        let znode = &options.words[1];
        if options.has("s") {
            // The server appends a number to a sequential path, so it may end with a slash.
            validate_path(&format!("{znode}1"))?;
        } else {
            validate_path(znode)?;
        }

        let data = options.words.get(2).map(|text| text.as_bytes());
        let acl = options.words.get(3).map_or_else(Acl::open, |text| parse_acl(text));
        if acl.is_empty() {
            eprintln!("{}", java_format::exception(Code::INVALID_ACL, ""));
            return fail(java_format::error_message(Code::INVALID_ACL, "null"));
        }

        match self.conn().create(znode, data, &acl, mode) {
            Ok(created) => {
                self.out.flush()?;
                let is_terminal = std::io::stderr().is_terminal();
                eprintln!("Created {}", if is_terminal { printable(&created) } else { created });
                Ok(())
            }
            Err(failure) => {
                match failure.code {
                    Some(Code::EPHEMERAL_ON_LOCAL_SESSION) => {
                        eprintln!("Unable to create ephemeral node on a local session");
                    }
                    Some(Code::INVALID_ACL) => {
                        eprintln!("{}", java_format::exception(Code::INVALID_ACL, znode));
                    }
                    _ => {}
                }
                Err(request_error(znode, &failure))
            }
        }
    }

    pub(super) fn delete(&mut self, options: &ParsedOptions) -> ZkcliResult {
        if options.words.len() > 2 {
            eprintln!(
                "'delete path [version]' has been deprecated. Please use 'delete [-v version] \
                 path' instead."
            );
        }
        let znode = validate_path(&options.words[1])?;
        let version = number(options, "v", -1)?;
        self.conn().delete(znode, version).map_err(error_at(znode))
    }

    pub(super) fn delete_all(&mut self, options: &ParsedOptions) -> ZkcliResult {
        if options.value("b").is_some_and(|text| text.parse::<i32>().is_err()) {
            return fail("-b argument must be an int value");
        }
        let znode = validate_path(&options.words[1])?;
        let paths = walk::paths(self.conn(), znode).map_err(error_at(znode))?;
        let znodes = deletion::children_first(&paths);
        if deletion::delete(self.conn(), znodes, &start_progress(false, "", 0), &|| Ok(())).is_err()
        {
            self.out.flush()?;
            eprintln!("Failed to delete some node(s) in the subtree!");
        }
        Ok(())
    }

    pub(super) fn set(&mut self, options: &ParsedOptions) -> ZkcliResult {
        let znode = validate_path(&options.words[1])?;
        let data = if options.has("b") {
            from_base64(&options.words[2]).or_else(|failure| fail(failure.message))?
        } else {
            options.words[2].clone().into_bytes()
        };
        let version = number(options, "v", -1)?;
        let stat = self.conn().set(znode, Some(&data), version).map_err(error_at(znode))?;
        self.print_stat_if_asked(options, &stat)
    }

    pub(super) fn get(&mut self, options: &ParsedOptions) -> ZkcliResult {
        let znode = validate_path(&options.words[1])?;
        let (data, stat) = self.conn().get(znode, options.has("w")).map_err(error_at(znode))?;
        if options.has("w") {
            self.watches.data.insert(znode.to_owned());
        }

        let data = data.unwrap_or_else(|| b"null".to_vec());
        let formatted = if options.has("x") {
            java_format::hex_dump(&data)
        } else if options.has("b") {
            to_base64(&data)
        } else {
            String::from_utf8_lossy(&data).into_owned()
        };
        writeln!(self.out, "{formatted}")?;
        self.print_stat_if_asked(options, &stat)
    }

    pub(super) fn ls(&mut self, options: &ParsedOptions) -> ZkcliResult {
        let znode = validate_path(&options.words[1])?;
        let watch = options.has("w");
        if options.has("R") && !watch {
            return self.list_subtree(znode);
        }
        if options.has("R") {
            return self.visit(znode, watch, &mut |cli, path| Ok(writeln!(cli.out, "{path}")?));
        }
        let (names, stat) = self.conn().children(znode, watch).map_err(error_at(znode))?;
        if watch {
            self.watches.children.insert(znode.to_owned());
        }
        writeln!(self.out, "[{}]", names.join(", "))?;
        self.print_stat_if_asked(options, &stat)
    }

    /// Prints what [`Self::visit`] would visit, with pipelined requests.
    fn list_subtree(&mut self, root: &str) -> ZkcliResult {
        let conn = self.conn.as_ref().expect("commands are dispatched only while connected");
        conn.get(root, false).map_err(error_at(root))?;
        writeln!(self.out, "{root}")?;
        for step in SubtreeWalk::new(conn, root) {
            match step.map_err(error_at(root))? {
                WalkStep::Readable(znode) => {
                    for name in &znode.children {
                        writeln!(self.out, "{}", child(&znode.path, name))?;
                    }
                }
                WalkStep::Denied { path, failure, .. } => {
                    return Err(request_error(&path, &failure));
                }
            }
        }
        Ok(())
    }

    /// Traverses a subtree in zkCli's order, which visits all children of a znode before descending
    /// into them.
    fn visit(
        &mut self,
        root: &str,
        watch: bool,
        visitor: &mut dyn FnMut(&mut Self, &str) -> ZkcliResult,
    ) -> ZkcliResult {
        self.conn().get(root, watch).map_err(error_at(root))?;
        if watch {
            self.watches.data.insert(root.to_owned());
        }
        visitor(self, root)?;

        let mut stack = vec![root.to_owned()];
        while let Some(parent) = stack.pop() {
            let names = match self.conn().children(&parent, watch) {
                Ok((names, _)) => names,
                Err(failure) if failure.is_no_node() => continue,
                Err(failure) => return Err(request_error(&parent, &failure)),
            };
            if watch {
                self.watches.children.insert(parent.clone());
            }
            for name in &names {
                visitor(self, &child(&parent, name))?;
            }
            stack.extend(names.iter().rev().map(|name| child(&parent, name)));
        }
        Ok(())
    }

    pub(super) fn stat(&mut self, options: &ParsedOptions) -> ZkcliResult {
        let znode = validate_path(&options.words[1])?;
        let watch = options.has("w");
        let reply = self.conn().exists(znode, watch).map_err(error_at(znode))?;
        if watch {
            self.watches.data.insert(znode.to_owned());
        }
        match reply {
            Some(stat) => Ok(write!(self.out, "{}", java_format::stat(&stat))?),
            None => fail(java_format::error_message(Code::NO_NODE, znode)),
        }
    }

    pub(super) fn get_acl(&mut self, options: &ParsedOptions) -> ZkcliResult {
        let znode = validate_path(&options.words[1])?;
        let (list, stat) = self.conn().get_acl(znode).map_err(error_at(znode))?;
        for acl in &list {
            write!(self.out, "{}", java_format::acl(acl))?;
        }
        self.print_stat_if_asked(options, &stat)
    }

    pub(super) fn set_acl(&mut self, options: &ParsedOptions) -> ZkcliResult {
        let acl = parse_acl(&options.words[2]);
        let version = number(options, "v", -1)?;
        let znode = validate_path(&options.words[1])?;
        if options.has("R") {
            return self.visit(znode, false, &mut |cli, path| {
                if acl.is_empty() {
                    write!(cli.out, "{}", java_format::exception(Code::INVALID_ACL, ""))?;
                } else if let Err(failure) = cli.conn().set_acl(path, &acl, version) {
                    let code = failure.code.unwrap_or(Code::CONNECTION_LOSS);
                    write!(cli.out, "{}", java_format::exception(code, path))?;
                }
                Ok(())
            });
        }

        if acl.is_empty() {
            return fail(java_format::error_message(Code::INVALID_ACL, "null"));
        }
        let stat = self.conn().set_acl(znode, &acl, version).map_err(error_at(znode))?;
        self.print_stat_if_asked(options, &stat)
    }

    pub(super) fn sync(&mut self, options: &ParsedOptions) -> ZkcliResult {
        let znode = validate_path(&options.words[1])?;
        match self.conn().sync(znode) {
            Ok(()) => Ok(writeln!(self.out, "Sync is OK")?),
            Err(failure) => {
                let code = failure.code.unwrap_or(Code::CONNECTION_LOSS);
                Ok(writeln!(self.out, "Sync has failed. rc={}", code.0)?)
            }
        }
    }

    pub(super) fn add_watch(&mut self, options: &ParsedOptions, usage: &str) -> ZkcliResult {
        let mode = match options.value("m").map(str::to_uppercase).as_deref() {
            None | Some("PERSISTENT_RECURSIVE") => AddWatchMode::PersistentRecursive,
            Some("PERSISTENT") => AddWatchMode::Persistent,
            Some(_) => return fail(usage),
        };
        if options.words.len() != 2 {
            return fail(usage);
        }
        let znode = validate_path(&options.words[1])?;
        self.conn().add_watch(znode, mode).map_err(error_at(znode))?;
        let watched_paths = match mode {
            AddWatchMode::Persistent => &mut self.watches.persistent,
            AddWatchMode::PersistentRecursive => &mut self.watches.recursive,
        };
        watched_paths.insert(znode.to_owned());
        Ok(())
    }

    pub(super) fn remove_watches(&mut self, options: &ParsedOptions) -> ZkcliResult {
        let znode = validate_path(&options.words[1])?.to_owned();
        let has = |name| options.has(name);
        let kind = if has("c") {
            WatcherType::Children
        } else if has("d") {
            WatcherType::Data
        } else if has("p") {
            WatcherType::Persistent
        } else if has("r") {
            WatcherType::PersistentRecursive
        } else {
            WatcherType::Any
        };

        let is_selected = |candidate: WatcherType| kind == candidate || kind == WatcherType::Any;
        let watches = &self.watches;
        let data = is_selected(WatcherType::Data) && watches.data.contains(&znode);
        let children = is_selected(WatcherType::Children) && watches.children.contains(&znode);
        let persistent = (is_selected(WatcherType::Persistent)
            && watches.persistent.contains(&znode))
            || (is_selected(WatcherType::PersistentRecursive)
                && watches.recursive.contains(&znode));
        if !data && !children && !persistent {
            return fail(java_format::exception(Code::NO_WATCHER, &znode));
        }

        match self.conn().remove_watches(&znode, kind) {
            Err(failure) if !has("l") => return Err(request_error(&znode, &failure)),
            _ => {}
        }
        for (removed, name) in [
            (children, "ChildWatchRemoved"),
            (data, "DataWatchRemoved"),
            (persistent, "PersistentWatchRemoved"),
        ] {
            if removed {
                let event = java_format::watched_event("SyncConnected", name, Some(&znode), -1);
                self.print_event(&event).or_else(|failure| fail(failure.message))?;
            }
        }

        if data {
            self.watches.data.remove(&znode);
        }
        if children {
            self.watches.children.remove(&znode);
        }
        if persistent && is_selected(WatcherType::Persistent) {
            self.watches.persistent.remove(&znode);
        }
        if persistent && is_selected(WatcherType::PersistentRecursive) {
            self.watches.recursive.remove(&znode);
        }
        Ok(())
    }
}
