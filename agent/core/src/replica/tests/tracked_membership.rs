//! A TLS client that watches the membership neither sees nor removes its plaintext addresses.

use zk_wire::request::ReconfigRequest;
use zk_wire::{Code, Op, Reader};

use super::testbed::TestEnsemble;
use crate::event::Event;
use crate::ids::ConnId;
use crate::request::prepare::CONFIG_PATH;

const CLIENT: ConnId = ConnId(1);

fn connected(uses_tls: bool) -> TestEnsemble {
    let mut bed = TestEnsemble::of(&[1, 2, 3]);
    bed.open_session(1, CLIENT, 20_000);
    if uses_tls {
        bed.step(1, Event::ClientUsesTls { conn: CLIENT });
    }
    bed
}

fn read_membership(bed: &mut TestEnsemble, watch: bool) -> String {
    bed.send_read(1, CLIENT, Op::GET_DATA, CONFIG_PATH, watch);
    bed.deliver();
    let data = Reader::new(&bed.client(1, CLIENT).last_body).buffer("data").unwrap();
    String::from_utf8(data.unwrap().to_vec()).unwrap()
}

#[test]
fn client_addresses_are_hidden_only_from_a_tls_client_that_sets_a_watch() {
    for (uses_tls, watch, addresses) in [(true, true, 0), (true, false, 3), (false, true, 3)] {
        let text = read_membership(&mut connected(uses_tls), watch);
        assert_eq!(text.matches("server.").count(), 3, "{text}");
        assert_eq!(text.matches(';').count(), addresses, "{uses_tls} {watch}: {text}");
    }
}

#[test]
fn a_client_that_writes_the_membership_back_keeps_the_hidden_addresses() {
    let mut bed = connected(true);
    let members = Some(read_membership(&mut bed, true).replace('\n', ",").into());
    let mut body = Vec::new();
    ReconfigRequest { joining: None, leaving: None, members, config_id: -1 }.encode(&mut body);
    bed.send(1, CLIENT, 2, Op::RECONFIG, &body);
    bed.deliver();
    assert_eq!(bed.results(1, CLIENT).last(), Some(&(2, Code::OK)), "{}", bed.logs());
    assert_eq!(read_membership(&mut bed, false).matches(';').count(), 3);
}
