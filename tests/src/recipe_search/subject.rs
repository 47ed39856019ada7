//! Runs the steps of the search through the library.
//!
//! A step is a command, the name of a client or recipe, and arguments. The answer is one line, which
//! is `error CODE` for a failure. `tests/clients/c/recipe_search.cpp` implements the same commands.

use std::collections::HashMap;
use std::io::{BufRead, BufReader, Write};
use std::process::{Child, ChildStdout, Command, Stdio};
use std::sync::mpsc::{Receiver, channel};

use zkclient::recipes::{
    Cache, CacheEvent, Cached, Claimed, Contender, ContenderState, Counter, Lock, LockKind,
    NO_WAIT, Queue, Registration, RegistrationState, RwLock, Semaphore,
};
use zkclient::{AddWatchMode, Client, Mode, Result, Settings, Watcher, WatcherType};

use crate::wait::DEADLINE;

/// The size of every semaphore.
pub(super) const PERMITS: usize = 2;

/// The library, as a program in one language sees it.
pub trait Subject {
    fn ask(&mut self, step: &str) -> String;
}

/// A program that reads steps from its standard input.
pub struct ProcessSubject(Child, BufReader<ChildStdout>);

impl ProcessSubject {
    pub fn start(command: &mut Command) -> ProcessSubject {
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let answers = BufReader::new(child.stdout.take().unwrap());
        ProcessSubject(child, answers)
    }
}

impl Subject for ProcessSubject {
    fn ask(&mut self, step: &str) -> String {
        self.0.stdin.as_ref().unwrap().write_all(format!("{step}\n").as_bytes()).unwrap();
        (&mut self.1).lines().next().expect("the program has ended").unwrap()
    }
}

impl Drop for ProcessSubject {
    fn drop(&mut self) {
        drop(self.0.stdin.take());
        let status = crate::wait::exit(&mut self.0, DEADLINE);
        assert!(std::thread::panicking() || status.is_some_and(|it| it.success()), "{status:?}");
    }
}

/// The Rust API.
#[derive(Default)]
pub struct RustSubject(HashMap<String, Object>);

enum Object {
    Client(Client),
    Contender(Contender),
    Registration(Registration),
    Cache(Cache, Receiver<String>),
    Claim(Claimed),
}

impl Subject for RustSubject {
    fn ask(&mut self, step: &str) -> String {
        let words: Vec<&str> = step.split(' ').collect();
        self.run(&words).unwrap_or_else(|error| format!("error {}", error.code().0))
    }
}

impl RustSubject {
    fn run(&mut self, words: &[&str]) -> Result<String> {
        match (words, self.0.get(words[1])) {
            (["connect", name, servers], _) => {
                let builder = Settings { recreate: true, ..Settings::new(servers) }.builder();
                let client = builder.connect_timeout_ms(DEADLINE.as_millis() as u64).connect()?;
                self.keep(name, Object::Client(client));
            }
            (["drop", name], _) => drop(self.0.remove(*name)),
            (["done", name], _) => match self.0.remove(*name) {
                Some(Object::Claim(claim)) => claim.done()?,
                _ => unreachable!("{words:?}"),
            },
            (["rejoin", _], Some(Object::Contender(contender))) => contender.rejoin()?,
            (["state", _], Some(object)) => return Ok(state_name(object).to_owned()),
            (["events", _], Some(Object::Cache(_, events))) => {
                return Ok(events.try_iter().collect());
            }
            (["read", _, path], Some(Object::Cache(cache, _))) => {
                let Some((node, children)) = cache.get_with_children(path)? else {
                    return Ok("none".to_owned());
                };
                return Ok(format!(
                    "{} {} {}",
                    data(&node),
                    node.stat.num_children,
                    children.concat()
                ));
            }
            (_, Some(Object::Client(client))) => return self.call(&client.clone(), words),
            _ => unreachable!("{words:?}"),
        }
        Ok("ok".to_owned())
    }

    fn call(&mut self, client: &Client, words: &[&str]) -> Result<String> {
        let queue = Queue::new(client, "/queue");
        let ignore = Watcher::new(|_| ());
        match *words {
            ["sync", _] => client.sync("/")?,
            ["create", _, path, data] => {
                drop(client.create(path, data.as_bytes(), Mode::Persistent)?)
            }
            ["set", _, path, data] => drop(client.write(path, data)?),
            ["delete", _, path] => client.remove(path)?,
            ["watch", _, path, "0"] => client.watch(path, AddWatchMode::Persistent, ignore)?,
            ["watch", _, path, _] => {
                client.watch(path, AddWatchMode::PersistentRecursive, ignore)?
            }
            ["unwatch", _, path] => client.remove_watches(path, WatcherType::Any)?,
            ["add", _] => return Ok(Counter::new(client, "/counter").add(1)?.to_string()),
            ["put", _, priority, data] => {
                queue.put_with(data.as_bytes(), priority.parse().unwrap())?
            }
            ["length", _] => return Ok(queue.len()?.to_string()),
            ["take", _] => return Ok(text(&queue.take(NO_WAIT)?.unwrap_or(b"none".into()))),
            ["claim", _, name] => {
                let Some(claim) = queue.claim(NO_WAIT)? else { return Ok("none".to_owned()) };
                let answer = text(claim.data());
                self.keep(name, Object::Claim(claim));
                return Ok(answer);
            }
            ["try", _, kind] => {
                let held = match lock_kind(kind) {
                    LockKind::Exclusive => Lock::new(client, "/lock").hold(NO_WAIT),
                    LockKind::Read => RwLock::new(client, "/lock").hold_read(NO_WAIT),
                    LockKind::Write => RwLock::new(client, "/lock").hold_write(NO_WAIT),
                    _ => Semaphore::new(client, "/lock", PERMITS)?.hold(NO_WAIT),
                };
                match held {
                    Err(failure) if failure.timed_out => return Ok("none".to_owned()),
                    held => held?.release()?,
                }
            }
            ["contend", _, name, kind] => {
                let contender = Contender::open(client, "/lock", lock_kind(kind), b"")?;
                self.keep(name, Object::Contender(contender));
            }
            ["register", _, name] => {
                let registration = Registration::open(client, &format!("/peers/{name}"), b"")?;
                self.keep(name, Object::Registration(registration));
            }
            ["cache", _, name, root] => {
                let (sender, events) = channel();
                let listener = move |event: &CacheEvent| drop(sender.send(describe(event)));
                self.keep(
                    name,
                    Object::Cache(Cache::open(client, root, listener, |_| ())?, events),
                );
            }
            _ => unreachable!("{words:?}"),
        }
        Ok("ok".to_owned())
    }

    fn keep(&mut self, name: &str, object: Object) {
        self.0.insert(name.to_owned(), object);
    }
}

fn lock_kind(name: &str) -> LockKind {
    match name {
        "exclusive" => LockKind::Exclusive,
        "read" => LockKind::Read,
        "write" => LockKind::Write,
        _ => LockKind::Semaphore(PERMITS),
    }
}

fn state_name(object: &Object) -> &'static str {
    match object {
        Object::Contender(contender) => match contender.state() {
            ContenderState::Held(_) => "held",
            ContenderState::Waiting => "waiting",
            ContenderState::Suspect => "suspect",
            _ => "lost",
        },
        Object::Registration(registration) => match registration.state() {
            RegistrationState::Registered => "registered",
            RegistrationState::Suspect => "suspect",
            _ => "failed",
        },
        Object::Cache(cache, _) if cache.is_current() => "current",
        _ => "stale",
    }
}

/// Describes an event as `PATH,PREVIOUS,NEW;`, with `-` for a missing value.
fn describe(event: &CacheEvent) -> String {
    match event {
        CacheEvent::Created { path, node } => format!("{path},-,{};", data(node)),
        CacheEvent::Changed { path, node, previous } => {
            format!("{path},{},{};", data(previous), data(node))
        }
        CacheEvent::Deleted { path, previous } => format!("{path},{},-;", data(previous)),
        CacheEvent::Ready => String::new(),
    }
}

fn data(node: &Cached) -> String {
    text(node.data.as_deref().unwrap_or_default())
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}
