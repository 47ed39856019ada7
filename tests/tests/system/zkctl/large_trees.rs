//! Goal: the pipelined subtree commands give what a walk with one request at a time would give.
//! Method: trees that are wider and deeper than the pipeline, on a real server.

use serde_json::{Value, json};
use zk_tests::server::{NO_SYNC, ServerKind, TestServer, TestServerOptions};

use super::{bad, good, good_fed, zkctl};

fn server_with(paths: &[String], lines: &[&str]) -> TestServer {
    let server =
        TestServer::start(TestServerOptions::new(ServerKind::Ours).line(NO_SYNC).lines(lines));
    let export = paths.iter().map(|path| format!("{}\n", json!({"path": path, "data": path})));
    good_fed(&server, &["import"], &String::from_iter(export));
    server
}

/// Returns a tree in the order of a walk, in which `a-` and `a.` follow the children of `a`.
fn mixed_tree() -> Vec<String> {
    let mut paths = vec!["/t".to_owned()];
    let mut deep = "/t".to_owned();
    for _ in 0..150 {
        paths.extend(["a", "a-", "a.x"].map(|name| format!("{deep}/{name}")));
        deep.push_str("/a");
    }
    for number in 0..400 {
        paths.extend([format!("{deep}/{number}"), format!("{deep}/{number}/state")]);
        paths.push(format!("/t/z{number}"));
    }
    paths.sort_by(|left, right| left.split('/').cmp(right.split('/')));
    paths
}

fn json_paths(node: &Value, paths: &mut Vec<String>) {
    assert_eq!(node["data"], node["path"]);
    paths.push(node["path"].as_str().unwrap().to_owned());
    for child in node["children"].as_array().into_iter().flatten() {
        json_paths(child, paths);
    }
}

#[test]
fn every_command_keeps_the_order_of_a_walk() {
    let paths = mixed_tree();
    let server = server_with(&paths, &[]);
    let lines = |words: &[&str]| Vec::from_iter(good(&server, words).lines().map(str::to_owned));
    assert_eq!(lines(&["ls", "-R", "/t"]), paths[1..]);
    assert_eq!(lines(&["find", "/t", "--data", "/t"]), paths);
    assert_eq!(lines(&["find", "/t", "--data", "/399/st"]).len(), 1);

    let mut shown = Vec::new();
    let tree = good(&server, &["tree", "/t", "--data", "-d", "20", "-o", "json"]);
    json_paths(&serde_json::from_str(&tree).unwrap(), &mut shown);
    let shallow = paths.iter().filter(|path| path.matches('/').count() <= 21);
    assert_eq!(shown, Vec::from_iter(shallow.cloned()));

    good(&server, &["cp", "-r", "/t", "/u"]);
    good(&server, &["rm", "/u/a.x"]);
    good(&server, &["create", "/u/a/b"]);
    let diff = zkctl(server.address(), &["diff", "/t", "/u"]);
    assert_eq!(diff.out, "added\ta/b\t-\t\nremoved\ta.x\t/t/a.x\t-\n");

    let acl = "ip:127.0.0.0/8:cdrwa";
    good(&server, &["acl", "set", "-R", "/t", acl]);
    let expected = Vec::from_iter(paths.iter().map(|path| format!("{path}\t{acl}")));
    assert_eq!(lines(&["acl", "get", "-R", "/t"]), expected);
}

#[test]
fn a_rejected_acl_leaves_the_parents_as_they_were() {
    let server = server_with(&["/t", "/t/a", "/t/a/b"].map(str::to_owned), &[]);
    good(&server, &["acl", "set", "/t/a/b", "world:anyone:r"]);
    bad(&server, 6, &["acl", "set", "-R", "/t", "ip:10.0.0.1:r"]);
    assert_eq!(good(&server, &["acl", "get", "/t/a"]), "world:anyone:cdrwa\n");
}

#[test]
fn long_paths_are_deleted_whatever_the_request_limit() {
    let children = (0..300).map(|number| format!("/t/{number:x<6000}"));
    let paths = Vec::from_iter(std::iter::once("/t".to_owned()).chain(children));
    for limit in ["jute.maxbuffer=1048575", "jute.maxbuffer=30000"] {
        let server = server_with(&paths, &[limit]);
        good(&server, &["rm", "-R", "--yes", "/t"]);
        bad(&server, 3, &["stat", "/t"]);
    }
}

#[test]
fn a_dry_run_lists_the_writes_that_a_copy_makes() {
    let server = server_with(&["/t", "/t/a", "/t/b", "/t/c"].map(str::to_owned), &[]);
    assert_eq!(good(&server, &["mv", "-n", "/t/a", "/new/a"]), "create\t/new/a\ndelete\t/t/a\n");
    assert_eq!(good(&server, &["ls", "/"]), "t\nzookeeper\n");

    good(&server, &["cp", "/t", "/u"]);
    good(&server, &["set", "/u/a", "/t/x"]);
    good(&server, &["rm", "/u/c"]);
    let export = good(&server, &["export", "/t"]);
    let plan = "overwrite\t/u/a\ncreate\t/u/c\n";
    assert_eq!(good_fed(&server, &["import", "-n", "--overwrite", "--to", "/u"], &export), plan);
    assert_eq!(good(&server, &["cp", "-n", "--overwrite", "/t", "/u"]), plan);
    assert_eq!(good(&server, &["cp", "-n", "--skip", "/t", "/u"]), "create\t/u/c\n");
    bad(&server, 4, &["cp", "-n", "/t", "/u"]);

    let unchanged = good(&server, &["stat", "/u/b"]);
    good(&server, &["cp", "--overwrite", "/t", "/u"]);
    assert_eq!(good(&server, &["diff", "/t", "/u"]), "");
    assert_eq!(good(&server, &["stat", "/u/b"]), unchanged);
}

#[test]
fn diff_has_exact_values_in_json() {
    let server = server_with(&["/a".to_owned(), "/b".to_owned()], &[]);
    let text = "\"quoted\"\n".repeat(20);
    good(&server, &["set", "/a", &text]);
    good(&server, &["set", "/b", "-b", "/w=="]);
    let out = zkctl(server.address(), &["diff", "/a", "/b", "-o", "json"]).out;
    let expected =
        json!([{"what": "data", "path": ".", "left": text, "right": null, "right64": "/w=="}]);
    assert_eq!(serde_json::from_str::<Value>(&out).unwrap(), expected);
}

#[test]
fn mkdir_and_rm_take_the_options_of_their_namesakes() {
    let server = server_with(&["/a".to_owned()], &[]);
    good(&server, &["mkdir", "-p", "/a"]);
    for refused in [&["create", "-p", "/a"][..], &["mkdir", "/a"], &["mkdir", "-p", "/a", "data"]] {
        bad(&server, 4, refused);
    }
    good(&server, &["rm", "-rf", "/missing", "/a"]);
    bad(&server, 3, &["rm", "/a"]);
}
