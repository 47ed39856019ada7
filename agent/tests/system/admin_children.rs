//! Goal: every page of `/api/children` is the right slice of the sorted child list.
//! Method: request the page after and around each child, in both orders.

use zk_wire::request::encode_create;
use zk_wire::{Acl, Op, multi};

use crate::admin_server::AdminServer;

const LIMIT: usize = 3;

fn create_all(server: &AdminServer, paths: impl Iterator<Item = String>) {
    server.write(Op::MULTI, |out| {
        for path in paths {
            multi::encode_header(out, Op::CREATE.0, false, -1);
            encode_create(out, &path, None, &Acl::open(), 0, None);
        }
        multi::encode_end(out);
    });
}

/// Checks the page of `/p` that begins at `offset` in `names`.
fn check_page(server: &AdminServer, query: &str, names: &[String], offset: usize) {
    let head = format!("GET /api/children?path=/p&limit={LIMIT}&{query} HTTP/1.0\r\n");
    let body = String::from_iter(server.request(true, &head).1.split_whitespace());
    let listed = body.split(r#""name":""#).skip(1).map(|rest| rest.split('"').next().unwrap());
    assert_eq!(Vec::from_iter(listed), names[offset..names.len().min(offset + LIMIT)], "{query}");

    let quoted = |name: Option<&String>| name.map_or("null".to_owned(), |name| format!("{name:?}"));
    let next = names.get(offset + LIMIT);
    for field in [
        format!(r#""matched":{},"#, names.len()),
        format!(r#""offset":{offset},"#),
        format!(r#""more":{}"#, next.is_some()),
        format!(r#""previous":{}"#, quoted(names[..offset].last())),
        format!(r#""next":{}"#, quoted(next)),
        format!(r#""last":{}"#, quoted(names.last())),
    ] {
        assert!(body.contains(&field), "{query}: {field} is not in {body}");
    }
}

#[test]
fn each_page_names_its_neighbors() {
    let server = AdminServer::start(&[]);
    let numbered = (0..9).map(|number| format!("{}-{number:010}", 9 - number));
    let by_sequence = Vec::from_iter(["z-+000000001".to_owned()].into_iter().chain(numbered));
    let paths = by_sequence.iter().map(|name| format!("/p/{name}"));
    create_all(&server, ["/p".to_owned()].into_iter().chain(paths));
    let mut by_name = by_sequence.clone();
    by_name.sort();

    for (order, names) in [("name", by_name), ("sequence", by_sequence)] {
        check_page(&server, &format!("order={order}"), &names, 0);
        for (index, name) in names.iter().enumerate() {
            let name = name.replace('+', "%2B");
            check_page(&server, &format!("order={order}&after={name}"), &names, index + 1);
            let offset = index / LIMIT * LIMIT;
            check_page(&server, &format!("order={order}&around={name}"), &names, offset);
        }
    }
}

#[test]
fn a_list_of_several_batches_has_each_child_once() {
    let server = AdminServer::start(&[]);
    let names = Vec::from_iter((0..600).map(|number| format!("{number:03}")));
    let paths = names.iter().map(|name| format!("/p/{name}"));
    create_all(&server, ["/p".to_owned()].into_iter().chain(paths));
    check_page(&server, "after=511", &names, 512);
    check_page(&server, "filter=99", &Vec::from_iter((0..6).map(|digit| format!("{digit}99"))), 0);
}
