//! Generates random requests. They name only paths that their sender could guess or owns.

use zk_tests::rng::Rng;
use zk_tests::{keeper, record};
use zk_wire::request::flags;
use zk_wire::{Acl, Op, Writer, perms};

use super::model::{APPLICATIONS, private_marker};
use crate::admin::http;

/// The znodes below its top-level znode that an application creates and deletes.
const SCRATCH: [&str; 3] = ["/a", "/a/b", "/config/c"];
/// The znodes below a top-level znode that always exist.
const PERMANENT: [&str; 5] = ["", "/config", "/lock", "/shared", "/shared/doc"];
const SYSTEM_PATHS: [&str; 5] =
    ["/", "/new", "/zookeeper", "/zookeeper/config", "/zookeeper/quota"];
const QUOTA_ZNODES: [&str; 4] = ["", "/zookeeper_limits", "/zookeeper_stats", "/config"];

const WRITES: [Op; 7] = [
    Op::CREATE,
    Op::CREATE2,
    Op::CREATE_CONTAINER,
    Op::CREATE_TTL,
    Op::DELETE,
    Op::SET_DATA,
    Op::SET_ACL,
];
const READS: [Op; 6] =
    [Op::EXISTS, Op::GET_DATA, Op::GET_CHILDREN, Op::GET_CHILDREN2, Op(500), Op(506)];
const CHECKS: [Op; 4] = [Op::CHECK, Op(501), Op(502), Op(504)];
/// The remaining opcodes, with some that no client may send.
const OTHERS: [Op; 17] = [
    Op::GET_ACL,
    Op::GET_EPHEMERALS,
    Op::GET_ALL_CHILDREN_NUMBER,
    Op::SYNC,
    Op::PING,
    Op::WHO_AM_I,
    Op::CHECK_WATCHES,
    Op::REMOVE_WATCHES,
    Op::RESTORE_ZNODE,
    Op::RECONFIG,
    Op::AUTH,
    Op::SASL,
    Op::CLOSE_SESSION,
    Op::CREATE_SESSION,
    Op::DELETE_CONTAINER,
    Op::NOTIFICATION,
    Op::ERROR,
];
const WATCHES: [Op; 3] = [Op::ADD_WATCH, Op::SET_WATCHES, Op::SET_WATCHES2];
const MULTIS: [Op; 2] = [Op::MULTI, Op::MULTI_READ];

pub const WORDS: &str = "conf cons crst dirs dump envi gtmk hash isro mntr ruok self srst srvr stat \
    wchc wchp wchs";
/// The admin port's pages. `PATH` and `SESSION` are replaced.
const PAGES: &str = "/metrics /health/ready?verbose /api/status /api/members /api/ensemble \
    /api/whoami /api/clients /api/sessions /api/session?id=SESSION /api/znode?path=PATH \
    /api/children?path=PATH /api/search?text=hidden /api/quotas /api/slow /api/top /api/settings \
    /api/history?path=PATH&recursive=true /api/log /commands/cons /commands/dump /commands/mntr \
    /commands/stat /commands/srvr /commands/wchc /commands/wchp /commands/wchs /commands/conf \
    /commands/sysp /commands/snapshot?streaming=true";
const ACTIONS: &str = "/api/session/end?id=SESSION /api/create?path=PATH /api/set?path=PATH \
    /api/delete?path=PATH /api/ensemble/leader?id=1 /commands/shed_connections /commands/restore";

pub struct ClientRequest {
    pub op: Op,
    /// The path of an operation on a single znode.
    pub path: String,
    pub record: Vec<u8>,
}

/// A source of requests for one party.
pub struct RequestGenerator<'a> {
    pub rng: &'a mut Rng,
    pub party: &'static str,
}

impl RequestGenerator<'_> {
    pub fn client_request(&mut self) -> ClientRequest {
        let kinds: [(u32, &[Op]); 6] =
            [(6, &WRITES), (5, &READS), (4, &OTHERS), (2, &WATCHES), (4, &MULTIS), (1, &CHECKS)];
        let ops = *self.rng.weighted(&kinds);
        let mut request = self.one_of(ops);
        if self.rng.one_in(30) {
            request.record.truncate(self.rng.below(request.record.len() + 1));
        }
        request
    }

    fn one_of(&mut self, ops: &[Op]) -> ClientRequest {
        let op = *self.rng.pick(ops);
        let path = self.path(!READS.contains(&op) && op != Op::SET_DATA && op != Op::ADD_WATCH);
        ClientRequest { op, record: self.record(op, &path), path }
    }

    /// Picks a path. With `spares_own`, it is none of the sender's own permanent znodes, because an
    /// application that opens or deletes those has only itself to blame.
    fn path(&mut self, spares_own: bool) -> String {
        let owner = *self.rng.pick(&APPLICATIONS);
        let is_own = owner == self.party;
        let below = match self.rng.below(10) {
            0 => return (*self.rng.pick(&SYSTEM_PATHS)).to_owned(),
            1 => return format!("/zookeeper/quota/{owner}{}", self.rng.pick(&QUOTA_ZNODES)),
            2 | 3 if is_own => format!("/{}", private_marker(owner)),
            2..=4 => (*self.rng.pick(&SCRATCH)).to_owned(),
            _ if !is_own => (*self.rng.pick(&PERMANENT)).to_owned(),
            _ if spares_own => (*self.rng.pick(&SCRATCH)).to_owned(),
            // Only the administrator writes to the shared subtree.
            _ => (*self.rng.pick(&PERMANENT[..3])).to_owned(),
        };
        format!("/{owner}{below}")
    }

    fn acl(&mut self) -> Vec<Acl> {
        match self.rng.below(6) {
            0 => vec![Acl::new(perms::ALL, "auth", "")],
            1 => vec![Acl::new(perms::READ | perms::ADMIN, "world", "anyone")],
            _ => Acl::open(),
        }
    }

    fn record(&mut self, op: Op, path: &str) -> Vec<u8> {
        let data = private_marker(self.party).into_bytes();
        let watch = self.rng.one_in(2);
        match op {
            Op::CREATE | Op::CREATE2 | Op(502) => {
                let kinds = [flags::PERSISTENT, flags::EPHEMERAL, flags::EPHEMERAL_SEQUENTIAL];
                let kind = *self.rng.pick(&kinds);
                record::create_acl(path, Some(&data), &self.acl(), kind)
            }
            Op::CREATE_CONTAINER => record::create(path, &data, flags::CONTAINER),
            Op::CREATE_TTL => record::create_ttl(path, flags::PERSISTENT_TTL, 86_400_000),
            Op::RESTORE_ZNODE => record::restore(path, &data, flags::PERSISTENT, 3, 4),
            Op::DELETE | Op::CHECK | Op(501) => record::path_int(path, -1),
            Op::SET_DATA => record::set_data(path, Some(&data), -1),
            Op::SET_ACL => record::set_acl(path, &self.acl(), -1),
            Op::EXISTS | Op::GET_DATA | Op::GET_CHILDREN | Op::GET_CHILDREN2 => {
                record::path_watch(path, watch)
            }
            Op(500) => keeper::filtered_list(path, watch, 0).1,
            Op(506) => keeper::detailed_list(path, watch, 0, [true; 2]).1,
            Op(504) => keeper::check_stat(path, -1, &keeper::ANY_STAT).1,
            Op::ADD_WATCH => record::path_int(path, self.rng.below(2) as i32),
            Op::CHECK_WATCHES | Op::REMOVE_WATCHES => record::path_int(path, 3),
            Op::SET_WATCHES | Op::SET_WATCHES2 => {
                let paths = [self.path(false), self.path(false), "/".to_owned()];
                let paths = paths.each_ref().map(String::as_str);
                let lists = [&paths[..]; 5];
                record::set_watches(0, &lists[..if op == Op::SET_WATCHES { 3 } else { 5 }])
            }
            Op::MULTI => self.multi(&[&WRITES[..6], &CHECKS].concat()),
            Op::MULTI_READ => self.multi(&READS),
            Op::RECONFIG => record::reconfigure(None, Some("3"), None, -1),
            Op::AUTH => {
                let scheme = *self.rng.pick(&["digest", "x509", "sasl", "ip", "super"]);
                record::auth(scheme, format!("{}:guess", self.party).as_bytes())
            }
            Op::PING | Op::WHO_AM_I | Op::CLOSE_SESSION => Vec::new(),
            _ => record::path(path),
        }
    }

    fn multi(&mut self, ops: &[Op]) -> Vec<u8> {
        let count = 1 + self.rng.below(3);
        let parts = (0..count).map(|_| self.one_of(ops)).map(|part| (part.op, part.record));
        record::multi(&Vec::from_iter(parts))
    }

    /// Returns a request for the admin port. Its proxy header keeps the server from trusting the
    /// user that runs the test.
    pub fn http_request(&mut self, password: Option<&str>, victim: i64) -> Vec<u8> {
        let (method, targets) = if self.rng.one_in(4) { ("POST", ACTIONS) } else { ("GET", PAGES) };
        let target = *self.rng.pick(&Vec::from_iter(targets.split(' ')));
        let target = target.replace("PATH", &self.path(method == "POST"));
        let target = target.replace("SESSION", &format!("{victim:#x}"));
        let own_login = match password {
            Some(password) => format!("Authorization: digest {}:{password}", self.party),
            None => "Accept: */*".to_owned(),
        };
        let logins = [
            (5, own_login.as_str()),
            (1, "Authorization: ip"),
            (1, "Authorization: x509"),
            (1, "Authorization: digest admin:guess"),
        ];
        let login = *self.rng.weighted(&logins);
        let headers = [login, "Via: proxy", "X-Requested-With: test", "Connection: close"];
        let body = if method == "POST" { &br#"{"percentage": 100}"#[..] } else { &[] };
        http::request(&format!("{method} {target}"), &headers, body)
    }
}

/// Returns the first message of a server that joins, on the quorum port or on the election port.
pub fn peer_greeting(is_quorum_port: bool) -> Vec<u8> {
    const FOLLOWER_INFO: i32 = 11;
    const ELECTION_PROTOCOL: i64 = -65536;
    const SERVER_ID: i64 = 9;
    let mut out = Vec::new();
    if is_quorum_port {
        let mut info = Vec::new();
        info.put_long(SERVER_ID);
        info.put_int(0x10000);
        info.put_long(0);
        out.put_int(FOLLOWER_INFO);
        out.put_long(0);
        out.put_buffer(Some(&info));
        out.put_int(-1);
    } else {
        out.put_long(ELECTION_PROTOCOL);
        out.put_long(SERVER_ID);
        out.put_string("127.0.0.9:3888");
    }
    out
}
