//! Chooses the steps of the search, and applies each to the subject and to the model.

use zkclient::Mode;
use zkclient::multi::Write;

use super::model::{Item, Recipe, TREE_PATHS, Tree, cache_answer};
use super::run::Run;

const LOCK_KINDS: [&str; 6] = ["exclusive", "read", "read", "write", "permit", "permit"];
/// The names that Curator and kazoo give to their contenders.
const FOREIGN_CONTENDERS: [(&str, &str); 5] = [
    ("_c_1-lock-", "exclusive"),
    ("_c_2-__READ__", "read"),
    ("_c_3-__WRIT__", "write"),
    ("4__lock__", "exclusive"),
    ("5__rlock__", "read"),
];
/// The number of items that make a queue long enough to get an index.
const BULK_ITEMS: usize = 34;

/// A step on behalf of the connected client with this index.
type Step = fn(&mut Run<'_>, usize);

pub(super) fn random_step(run: &mut Run<'_>) {
    let steps: [(u32, Step); 15] = [
        (14, write),
        (4, watch),
        (10, unwatch),
        (8, contend),
        (4, try_lock),
        (4, disturb_lock),
        (2, register),
        (4, open_cache),
        (24, use_recipe),
        (8, put),
        (8, take),
        (5, claim),
        (3, count),
        (5, disconnect),
        (1, drop_client),
    ];
    let client = run.rng.below(run.gates.len());
    let state = &run.model.clients[client];
    let step = match *run.rng.weighted(&steps) {
        _ if state.is_offline && run.rng.one_in(3) => reconnect,
        _ if state.is_offline && !state.is_expired && run.rng.one_in(4) => expire,
        _ if state.is_offline || state.is_dropped => use_recipe,
        step => step,
    };
    step(run, client);
}

fn write(run: &mut Run<'_>, client: usize) {
    let command = *run.rng.pick(&["create", "create", "create", "set", "delete"]);
    let path = run.rng.pick(&TREE_PATHS);
    let data = if command == "delete" { String::new() } else { run.unique_number().to_string() };
    let expected = run.model.write(command, path, &data);
    run.expect(format!("{command} {client} {path} {data}").trim_end(), expected);
}

/// Picks a path that a recipe may be watching.
fn shared_path(run: &mut Run<'_>) -> String {
    let mut paths = Vec::from(["/", "/t", "/t/a", "/lock", "/queue"].map(str::to_owned));
    paths.extend(run.model.lock.iter().map(|entry| format!("/lock/{}", entry.znode)));
    let recipes = run.model.recipes.iter();
    let peers = recipes.filter(|(_, (_, recipe))| matches!(recipe, Recipe::Registration));
    paths.extend(peers.map(|(name, _)| format!("/peers/{name}")));
    run.rng.pick(&paths).clone()
}

fn watch(run: &mut Run<'_>, client: usize) {
    let path = shared_path(run);
    let mode = run.rng.below(2);
    run.expect(&format!("watch {client} {path} {mode}"), "ok");
    run.model.clients[client].watched_paths.insert(path);
}

fn unwatch(run: &mut Run<'_>, client: usize) {
    let path = shared_path(run);
    let step = format!("unwatch {client} {path}");
    if run.model.clients[client].watched_paths.remove(&path) {
        run.expect(&step, "ok");
    } else {
        // The server may still have a watch that nobody uses, so either answer is right.
        run.ask(&step);
    }
}

fn add_recipe(run: &mut Run<'_>, client: usize, recipe: Recipe) -> String {
    let name = format!("r{}", run.unique_number());
    run.model.recipes.insert(name.clone(), (client, recipe));
    name
}

fn contend(run: &mut Run<'_>, client: usize) {
    let kind = *run.rng.pick(&LOCK_KINDS);
    let name = add_recipe(run, client, Recipe::Contender { kind, state: "waiting" });
    run.expect(&format!("contend {client} {name} {kind}"), "ok");
    run.join_lock(&name, kind);
}

fn try_lock(run: &mut Run<'_>, client: usize) {
    let kind = run.rng.pick(&LOCK_KINDS);
    let is_granted = run.model.is_granted(kind, run.model.lock.len());
    run.expect(&format!("try {client} {kind}"), if is_granted { "ok" } else { "none" });
}

/// Deletes the first znode of the lock, or adds the contender of another library.
fn disturb_lock(run: &mut Run<'_>, _: usize) {
    if run.model.lock.is_empty() || run.rng.one_in(3) {
        let (prefix, kind) = *run.rng.pick(&FOREIGN_CONTENDERS);
        run.history.push(format!("another library creates {prefix}"));
        run.observer.create(&format!("/lock/{prefix}"), b"", Mode::EphemeralSequential).unwrap();
        run.join_lock("", kind);
    } else {
        let znode = run.model.lock.remove(0).znode;
        run.history.push(format!("another client deletes {znode}"));
        run.observer.remove(&format!("/lock/{znode}")).unwrap();
    }
}

fn register(run: &mut Run<'_>, client: usize) {
    let name = add_recipe(run, client, Recipe::Registration);
    run.expect(&format!("register {client} {name}"), "ok");
}

/// Opens a cache, and reads it before it can have loaded.
fn open_cache(run: &mut Run<'_>, client: usize) {
    let root = *run.rng.pick(&["/", "/t", "/t/a"]);
    let name = add_recipe(run, client, Recipe::Cache { root, seen: Tree::new() });
    run.expect(&format!("cache {client} {name} {root}"), "ok");
    let path = run.rng.pick(&TREE_PATHS);
    run.expect(&format!("read {name} {path}"), &cache_answer(&run.model.tree, root, path));
}

/// Uses or destroys a recipe of any client.
fn use_recipe(run: &mut Run<'_>, _: usize) {
    let index = run.rng.below(run.model.recipes.len().max(1));
    let Some((name, (client, recipe))) = run.model.recipes.iter().nth(index) else { return };
    let name = name.clone();
    match *recipe {
        Recipe::Cache { root, ref seen } if !run.rng.one_in(4) => {
            let path = run.rng.pick(&TREE_PATHS);
            let expected = cache_answer(seen, root, path);
            run.expect(&format!("read {name} {path}"), &expected);
        }
        _ if run.model.clients[*client].is_offline => {}
        Recipe::Contender { kind, state: "lost" } => {
            run.expect(&format!("rejoin {name}"), "ok");
            run.join_lock(&name, kind);
        }
        Recipe::Registration if run.rng.one_in(2) => {
            run.history.push(format!("another client deletes the znode of {name}"));
            run.observer.remove(&format!("/peers/{name}")).unwrap();
        }
        Recipe::Claim if run.rng.one_in(2) => {
            let length = run.model.items.len();
            run.model.items.retain(|_, item| item.claim.as_ref() != Some(&name));
            let is_lost = run.model.items.len() == length;
            run.model.recipes.remove(&name);
            run.expect(&format!("done {name}"), if is_lost { "error -101" } else { "ok" });
        }
        _ => {
            run.model.recipes.remove(&name);
            run.model.release(&name);
            run.expect(&format!("drop {name}"), "ok");
        }
    }
}

fn add_item(run: &mut Run<'_>, priority: usize) -> String {
    let number = run.unique_number();
    run.model.items.insert((priority, number), Item { data: number.to_string(), claim: None });
    number.to_string()
}

fn put(run: &mut Run<'_>, client: usize) {
    if run.model.items.len() > BULK_ITEMS / 2 || !run.rng.one_in(4) {
        let priority = *run.rng.pick(&[0, 7, 100, 999]);
        let data = add_item(run, priority);
        return run.expect(&format!("put {client} {priority} {data}"), "ok");
    }
    run.history.push(format!("another client adds {BULK_ITEMS} items"));
    let items: Vec<String> = (0..BULK_ITEMS).map(|_| add_item(run, 100)).collect();
    let acl = run.observer.default_acl();
    let mode = Mode::PersistentSequential;
    let path = "/queue/entry-100-";
    let writes =
        items.iter().map(|item| Write::Create { path, data: Some(item.as_bytes()), acl, mode });
    run.observer.commit(&writes.collect::<Vec<_>>()).unwrap();
}

fn take(run: &mut Run<'_>, client: usize) {
    let item = run.model.first_unclaimed().and_then(|key| run.model.items.remove(&key));
    run.expect(&format!("take {client}"), item.as_ref().map_or("none", |item| &item.data));
}

fn claim(run: &mut Run<'_>, client: usize) {
    let Some(key) = run.model.first_unclaimed() else {
        return run.expect(&format!("claim {client} unused"), "none");
    };
    let name = add_recipe(run, client, Recipe::Claim);
    run.expect(&format!("claim {client} {name}"), &run.model.items[&key].data.clone());
    run.model.items.get_mut(&key).unwrap().claim = Some(name);
}

fn count(run: &mut Run<'_>, client: usize) {
    run.model.counter += 1;
    run.expect(&format!("add {client}"), &run.model.counter.to_string());
    run.expect(&format!("length {client}"), &run.model.items.len().to_string());
}

fn disconnect(run: &mut Run<'_>, client: usize) {
    run.history.push(format!("client {client} is disconnected"));
    run.gates[client].close();
    run.model.clients[client].is_offline = true;
}

fn expire(run: &mut Run<'_>, client: usize) {
    run.history.push(format!("the session of client {client} expires"));
    run.gates[client].expire();
    run.model.clients[client].is_expired = true;
    let owned = run.model.recipes.iter().filter(|(_, (owner, _))| *owner == client);
    for name in owned.map(|(name, _)| name.clone()).collect::<Vec<_>>() {
        run.model.release(&name);
    }
}

fn reconnect(run: &mut Run<'_>, client: usize) {
    run.history.push(format!("client {client} reconnects"));
    run.gates[client].open();
    run.expect_soon(&format!("sync {client}"), "ok");
    run.model.clients[client].is_offline = false;
    run.model.clients[client].is_expired = false;
}

/// Destroys a client, whose recipes must keep working, and connects another in its place.
fn drop_client(run: &mut Run<'_>, client: usize) {
    run.expect(&format!("drop {client}"), "ok");
    run.model.clients[client].is_dropped = true;
    run.connect();
}
