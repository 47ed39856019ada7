//! Makes a trust store, a chain and lists of revoked certificates from a seed. Most parts are usual, and each may be odd.

use std::path::{Path, PathBuf};

use zk_secure::certificate::der::{self, SEQUENCE, write};
use zk_secure::trust::TlsPeerRole;
use zk_tests::rng::Rng;

use super::keys::Keys;

const TRUE: &[u8] = &[der::BOOLEAN, 1, 0xff];
const NETSCAPE_TYPE: &[u8] = &[0x60, 0x86, 0x48, 1, 0x86, 0xf8, 0x42, 1, 1];
const POLICIES: [&[u8]; 3] = [&[42, 3, 1], &[42, 3, 2], &[85, 29, 32, 0]];
const PURPOSES: [&[u8]; 4] = [
    &[43, 6, 1, 5, 5, 7, 3, 1],
    &[43, 6, 1, 5, 5, 7, 3, 2],
    &[43, 6, 1, 5, 5, 7, 3, 3],
    &[85, 29, 37, 0],
];
type Bodies = &'static [&'static [u8]];
/// By the tag of their kind: alternative names, and the subtrees of name constraints.
const NAMES: [(u8, Bodies, Bodies); 4] = [
    (
        0x82,
        &[b"a.test", b"b.A.test", b"ba.test", b"*.a.test", b"c.example"],
        &[b"a.test", b".a.test", b"test", b"b.a.test"],
    ),
    (0x81, &[b"u@a.test", b"v@a.test", b"u@b.a.test"], &[b"a.test", b".a.test", b"u@a.test"]),
    (0x86, &[b"spiffe://a.test/x", b"https://u@b.a.test:1/", b"urn:a:b"], &[b"a.test", b".a.test"]),
    (
        0x87,
        &[&[10, 0, 0, 1], &[10, 1, 0, 1], &[1; 16]],
        &[&[10, 0, 0, 0, 255, 255, 0, 0], &[10, 0, 0, 0, 255, 0, 0, 0]],
    ),
];

/// What one side trusts, and what the other sends.
pub struct Case {
    pub seed: u64,
    pub role: TlsPeerRole,
    pub trusted: Vec<Vec<u8>>,
    pub chain: Vec<Vec<u8>>,
    /// The private key of the chain's first certificate.
    pub key: Vec<u8>,
    pub lists: Vec<Revocations>,
    /// Whether a list must cause a refusal, even if Java cannot use that list.
    pub is_revoked: bool,
    /// Words of the refusals that common/secure/README.md lists, as far as the case has their causes.
    pub stricter: Vec<&'static str>,
    /// Words of the faults that `openssl verify` may find although Java does not.
    pub openssl_alone: Vec<&'static str>,
    /// What was drawn, for a failure's message.
    pub story: String,
}

/// A CA's list of revoked certificates.
pub struct Revocations {
    /// The distribution point in the CA's certificates, where Java fetches it.
    pub file: PathBuf,
    pub der: Vec<u8>,
    /// The same list without its entries.
    pub emptied: Vec<u8>,
    /// Whether it has the serial number of a certificate of the case.
    pub names_one: bool,
    /// Whether it names a certificate, and cannot be mistaken for the list of another root CA.
    is_binding: bool,
}

/// A certificate, and what those below it and the case need to know of it.
#[derive(Clone, Default)]
struct Made {
    der: Vec<u8>,
    name: [String; 3],
    key: usize,
    serial: u8,
    issuer: Vec<u8>,
    is_root: bool,
    is_old: bool,
    is_valid: bool,
    has_constraints: bool,
    story: String,
}

struct Maker<'a> {
    seed: u64,
    rng: Rng,
    keys: &'a Keys,
    /// Where lists are, if the case has some.
    folder: Option<&'a Path>,
    next_key: usize,
    story: String,
    requires_policy: bool,
}

fn sequence(parts: &[Vec<u8>]) -> Vec<u8> {
    write(SEQUENCE, &[&parts.concat()])
}

fn new_year(year: &str) -> Vec<u8> {
    write(0x18, &[year.as_bytes(), b"0101000000Z"])
}

/// An extension of X.509 by the last number of its identifier.
fn uncritical(id: u8, value: &[u8]) -> Vec<u8> {
    sequence(&[write(der::OID, &[&[85, 29, id]]), write(der::OCTET_STRING, &[value])])
}

fn distinguished(parts: &[String], tag: u8) -> Vec<u8> {
    let part = |(kind, text): (u8, &String)| {
        let pair = [write(der::OID, &[&[85, 4, kind]]), write(tag, &[text.as_bytes()])];
        write(der::SET, &[&sequence(&pair)])
    };
    sequence(&[10, 11, 3].into_iter().zip(parts).map(part).collect::<Vec<_>>())
}

impl Case {
    pub fn new(seed: u64, keys: &Keys, folder: &Path) -> Case {
        let mut rng = Rng::new(seed);
        let next_key = rng.below(10);
        let story = String::new();
        let folder = rng.one_in(3).then_some(folder);
        let mut maker = Maker { seed, rng, keys, folder, next_key, story, requires_policy: false };
        let mut path = Vec::<Made>::new();
        let issuers = *maker.rng.pick(&[0, 1, 1, 2, 2, 2, 3, 3, 4]);
        for at in 0..=issuers {
            path.push(maker.issue(at, at < issuers, path.last()));
        }
        let anchor = if maker.rng.one_in(4) { maker.rng.below(issuers + 1) } else { 0 };
        let stranger = maker.issue(anchor, true, None);
        let mut lists: Vec<_> = path.windows(2).map(|it| maker.list(&it[0], &it[1])).collect();
        let names_trusted = lists[..anchor].iter().flatten().any(|it| it.names_one);
        lists.push(maker.list(&stranger, &path[issuers.min(anchor + 1)]));
        let stranger_names = lists[issuers].as_ref().is_some_and(|it| it.names_one);
        let Maker { mut rng, mut story, requires_policy, .. } = maker;
        let mut trusted: Vec<&Made> = Vec::from_iter((!rng.one_in(20)).then_some(&path[anchor]));
        if trusted.is_empty() || rng.one_in(5) {
            trusted.push(&stranger);
        }
        let mut chain: Vec<&Made> = path.iter().rev().collect();
        if issuers > 0 && rng.one_in(2) {
            chain.pop();
        }
        if rng.one_in(4) && chain.len() > 1 {
            let at = 1 + rng.below(chain.len() - 1);
            match rng.below(4) {
                0 => _ = chain.remove(at),
                1 => chain.insert(at, &stranger),
                _ => chain[1..].rotate_left(at),
            }
        }
        let serials = |all: &[&Made]| all.iter().map(|it| it.serial).collect::<Vec<_>>();
        story += &format!("  trusted {:?}, sent {:?}", serials(&trusted), serials(&chain));
        let root = &path[anchor];
        let is_pinned = anchor == issuers;
        let constrained = path.iter().filter(|it| it.has_constraints).count();
        let stricter = [
            (is_pinned && !root.is_valid, "expired on"),
            (is_pinned && !root.is_valid, "is not valid until"),
            (path[..issuers].iter().any(|it| it.is_old), "may not sign certificates"),
            (root.has_constraints || constrained > 1, "name constraints"),
            (story.contains("[qualifier]"), "critical extension 2.5.29.32"),
            (story.contains("its issuer's name"), "send the chain in order"),
            (requires_policy, "lacks the policy"),
            (names_trusted || stranger_names, "was revoked"),
            (
                lists.iter().flatten().any(|it| it.names_one) && story.contains("in capitals"),
                "was revoked",
            ),
        ];
        let has_stranger = trusted.iter().chain(&chain).any(|it| it.serial == stranger.serial);
        let has_other_path = is_pinned || has_stranger || story.contains("its issuer's name");
        let openssl_alone = if has_other_path { vec![""] } else { openssl_alone(root, &story) };
        let ders = |all: Vec<&Made>| all.iter().map(|it| it.der.clone()).collect();
        Case {
            seed,
            role: *rng.pick(&[TlsPeerRole::Client, TlsPeerRole::Server]),
            trusted: ders(trusted),
            chain: ders(chain),
            key: keys.0[path[issuers].key].private.clone(),
            is_revoked: !story.contains("its issuer's name")
                && lists[anchor..issuers].iter().flatten().any(|it| it.is_binding),
            lists: lists.into_iter().flatten().collect(),
            stricter: stricter.iter().filter(|it| it.0).map(|it| it.1).collect(),
            openssl_alone,
            story,
        }
    }
}

/// For a case with only one possible path: openssl takes the first issuer with the right name, and also looks
/// above a trusted certificate that was sent.
fn openssl_alone(root: &Made, story: &str) -> Vec<&'static str> {
    let all = [
        // It wants a current and authentic list for each certificate, the root's own too.
        (story.contains("list of"), "CRL"),
        // It holds issuers to their purposes, and does not know "any purpose".
        (
            story.contains("[purposes") || story.contains("[usage") || story.contains("[Netscape"),
            "purpose",
        ),
        // It compares the identifiers of every issuer, and takes a common name with dots for a DNS name.
        (story.contains("[wrong "), "unable to get local issuer"),
        (story.contains("\"10.1.0.1\"]") && story.contains("82:"), "subtree violation"),
        // Java uses little more of a root than its name and key.
        (!root.is_valid, "certificate has expired"),
        (!root.is_valid, "certificate is not yet valid"),
        (root.is_old, "invalid CA certificate"),
        (root.is_old, "purpose"),
        (root.story.contains("[length"), "path length"),
        (root.story.contains("[critical"), "unhandled critical extension"),
    ];
    all.iter().filter(|it| it.0).map(|it| it.1).collect()
}

impl Maker<'_> {
    /// Draws whether something rare happens, and notes it.
    fn rarely(&mut self, one_in: usize, what: &str) -> bool {
        let happens = self.rng.one_in(one_in);
        self.story += &if happens { format!(" [{what}]") } else { String::new() };
        happens
    }

    fn issue(&mut self, depth: usize, is_ca: bool, by: Option<&Made>) -> Made {
        let common = *self.rng.pick(&["app", "b.a.test", "10.1.0.1", "An App"]);
        let common = if is_ca { format!("The CA {depth}") } else { common.to_owned() };
        // With the seed in all names, one server can hold the stores of many cases.
        let company = *self.rng.pick(&["One", "One", "One", "Two"]);
        let mut name = [company.to_owned(), self.seed.to_string(), common];
        self.next_key += 1;
        let key = self.next_key % self.keys.0.len();
        let serial = self.next_key as u8;
        let story_from = self.story.len();
        self.story += &format!("  {serial} {name:?}");
        if let Some(by) = by
            && self.rarely(30, "its issuer's name")
        {
            name = by.name.clone();
        }
        let is_old = self.rarely(if is_ca { 15 } else { 6 }, "version 1");
        let mut made = Made { name, key, serial, is_old, is_valid: true, ..Made::default() };
        made.is_root = by.is_none();
        let by = by.unwrap_or(&made).clone();
        made.issuer = match () {
            () if self.rarely(20, "issuer in capitals") => distinguished(
                &by.name.each_ref().map(|it| it.to_uppercase().replace(' ', "  ")),
                0x0c,
            ),
            () if self.rarely(20, "issuer printable") => distinguished(&by.name, 0x13),
            () if self.rarely(80, "issuer in IA5") => distinguished(&by.name, 0x16),
            () => distinguished(&by.name, 0x0c),
        };
        let years = match () {
            () if self.rarely(30, "expired") => ["2001", "2002"],
            () if self.rarely(60, "early") => ["2098", "2099"],
            () => ["2001", "2099"],
        };
        made.is_valid = years == ["2001", "2099"];
        let extensions = if is_old { Vec::new() } else { self.extensions(is_ca, &mut made, &by) };
        let signer = by.key + usize::from(self.rarely(60, "forged")) * 7;
        let version = write(der::context(0), &[&[der::INTEGER, 1, 2]]);
        let der = self.keys.sign(signer, |algorithm| {
            sequence(&[
                if is_old { Vec::new() } else { version.clone() },
                self.serial_number(der::INTEGER, serial),
                algorithm,
                made.issuer.clone(),
                sequence(&years.map(new_year)),
                distinguished(&made.name, 0x0c),
                self.keys.0[key].public.clone(),
                extensions.clone(),
            ])
        });
        self.story.push('\n');
        Made { der, story: self.story[story_from..].to_owned(), ..made }
    }

    fn has_long_serials(&self) -> bool {
        self.seed % 2 == 1
    }

    fn serial_number(&self, tag: u8, serial: u8) -> Vec<u8> {
        write(tag, &[&vec![serial; if self.has_long_serials() { 8 } else { 1 }]])
    }

    fn list_file(&self, of: &Made) -> Option<PathBuf> {
        Some(self.folder?.join(format!("{}-{}.crl", self.seed, of.serial)))
    }

    /// A list of a CA, which may name `below`.
    fn list(&mut self, by: &Made, below: &Made) -> Option<Revocations> {
        let file = self.list_file(by)?;
        if self.rng.one_in(15) {
            return None;
        }
        self.story += &format!("  list of {}", by.serial);
        let names_one = self.rarely(4, &format!("names {}", below.serial));
        let is_old = self.rarely(5, "version 1");
        let reason = *self.rng.pick(&[0, 1, 2, 4, 6]);
        let has_reason = !is_old && self.rarely(2, &format!("reason {reason}"));
        let entry = |serial| {
            let why = has_reason.then(|| sequence(&[uncritical(21, &[0x0a, 1, reason])]));
            sequence(&[
                self.serial_number(der::INTEGER, serial),
                new_year("2002"),
                why.unwrap_or_default(),
            ])
        };
        let entries = sequence(&[entry(100), entry(if names_one { below.serial } else { 101 })]);
        let issuer =
            distinguished(&by.name, if self.rarely(10, "printable") { 0x13 } else { 0x0c });
        let until = if self.rarely(15, "out of date") { "2004" } else { "2099" };
        let key = by.key + usize::from(self.rarely(if names_one { 2 } else { 20 }, "new key")) * 6;
        let signer = key + usize::from(self.rarely(20, "forged")) * 7;
        let is_binding = names_one && (signer == by.key || !by.is_root || self.has_long_serials());
        let mut own = vec![uncritical(20, &[der::INTEGER, 1, 1])];
        if self.rarely(2, "key id") {
            own.push(uncritical(35, &sequence(&[vec![0x80, 1, key as u8]])));
        }
        let newer = |bytes| if is_old { Vec::new() } else { bytes };
        let [der, emptied] = [entries, Vec::new()].map(|entries| {
            self.keys.sign(signer, |algorithm| {
                sequence(&[
                    newer(vec![der::INTEGER, 1, 1]),
                    algorithm,
                    issuer.clone(),
                    new_year("2003"),
                    new_year(until),
                    entries.clone(),
                    newer(write(der::context(0), &[&sequence(&own)])),
                ])
            })
        });
        self.story.push('\n');
        Some(Revocations { file, der, emptied, names_one, is_binding })
    }

    fn extensions(&mut self, is_ca: bool, made: &mut Made, by: &Made) -> Vec<u8> {
        let mut all = self.usages(is_ca);
        all.extend(self.policies(is_ca));
        if self.rarely(3, "key ids") {
            let mut parts =
                vec![write(0x80, &[&[by.key as u8 + 100 * u8::from(self.rarely(15, "wrong id"))]])];
            if self.rarely(4, "issuer's serial") {
                let issuer = if by.issuer.is_empty() { &made.issuer } else { &by.issuer };
                parts.push(write(der::context(1), &[&write(0xa4, &[issuer])]));
                let serial = by.serial + u8::from(self.rarely(6, "wrong serial"));
                parts.push(self.serial_number(0x82, serial));
            }
            all.extend([(14, vec![der::OCTET_STRING, 1, made.key as u8]), (35, sequence(&parts))]);
        }
        if self.rarely(if is_ca { 10 } else { 2 }, "names") {
            all.push((
                17,
                sequence(&[self.name(false), self.name(false)][..1 + self.rng.below(2)]),
            ));
        }
        made.has_constraints = is_ca && self.rarely(4, "constraints");
        if made.has_constraints {
            let mut trees = Vec::new();
            for number in *self.rng.pick(&[&[0u8][..], &[0], &[1], &[0, 1]]) {
                self.story += [" permits", " excludes"][usize::from(*number)];
                let bases: Vec<_> =
                    (0..=self.rng.below(2)).map(|_| sequence(&[self.name(true)])).collect();
                trees.push(write(der::context(*number), &[&bases.concat()]));
            }
            all.push((30, sequence(&trees)));
        }
        let mut all: Vec<_> =
            all.into_iter().map(|(id, value)| (vec![85, 29, id], value)).collect();
        if self.rarely(20, "Netscape's type") {
            all.push((
                NETSCAPE_TYPE.into(),
                vec![der::BIT_STRING, 2, 0, *self.rng.pick(&[0x80, 0x40, 0xc4])],
            ));
        }
        if all.is_empty() || self.rarely(15, "unknown") {
            all.push((vec![42, 3, 4], vec![der::NULL, 0]));
        }
        let encode = |(oid, value): (Vec<u8>, Vec<u8>)| {
            let is_rare = oid.len() != 3 || oid[0] != 85 || [14, 35].contains(&oid[2]);
            let is_critical =
                self.rarely(if is_rare { 20 } else { 3 }, &format!("critical {oid:?}"));
            let flag = if is_critical { TRUE.to_vec() } else { Vec::new() };
            sequence(&[write(der::OID, &[&oid]), flag, write(der::OCTET_STRING, &[&value])])
        };
        let mut all: Vec<_> = all.into_iter().map(encode).collect();
        all.extend(self.list_file(by).map(|file| {
            let uri = write(0x86, &[format!("file:{}", file.display()).as_bytes()]);
            let point = write(der::context(0), &[&write(der::context(0), &[&uri])]);
            uncritical(31, &sequence(&[sequence(&[point])]))
        }));
        write(der::context(3), &[&sequence(&all)])
    }

    /// Extensions by the last number of their identifier.
    fn usages(&mut self, is_ca: bool) -> Vec<(u8, Vec<u8>)> {
        let mut all = Vec::new();
        if is_ca != self.rarely(20, "CA reversed") {
            let mut parts = vec![TRUE.to_vec()];
            let length = self.rng.below(3) as u8;
            parts.extend(
                self.rarely(4, &format!("length {length}")).then(|| vec![der::INTEGER, 1, length]),
            );
            all.push((19, sequence(&parts)));
        } else if self.rarely(2, "CA:false") {
            all.push((19, sequence(&[])));
        }
        let bits = *self.rng.pick(&[0x86, 0x86, 0xa4, 0x84, 0x80, 0x06, 0x20]);
        all.extend(
            self.rarely(4, &format!("usage {bits:x}"))
                .then(|| (15, vec![der::BIT_STRING, 2, 0, bits])),
        );
        let purposes = [0; 2].map(|_| self.rng.below(4));
        if self.rarely(3, &format!("purposes {purposes:?}")) {
            all.push((37, sequence(&purposes.map(|at| write(der::OID, &[PURPOSES[at]])))));
        }
        all
    }

    fn policies(&mut self, is_ca: bool) -> Vec<(u8, Vec<u8>)> {
        let mut all = Vec::new();
        let oid = |at: usize| write(der::OID, &[POLICIES[at]]);
        let at = *self.rng.pick(&[0, 0, 0, 1, 2]);
        if self.rarely(2, &format!("policy {at}")) {
            let notice = [write(der::OID, &[&[43, 6, 1, 5, 5, 7, 2, 1]]), write(0x16, &[b"x"])];
            let notice = self.rarely(8, "qualifier").then(|| sequence(&[sequence(&notice)]));
            all.push((32, sequence(&[sequence(&[oid(at), notice.unwrap_or_default()])])));
        } else if self.rarely(15, "damaged policies") {
            all.push((32, sequence(&[sequence(&[oid(at)]), vec![der::NULL, 0]])));
        }
        if is_ca && self.rarely(20, "requires a policy") {
            self.requires_policy = true;
            all.push((36, sequence(&[vec![0x80, 1, self.rng.below(3) as u8]])));
        }
        if is_ca && self.rarely(30, "maps") {
            all.push((33, sequence(&[sequence(&[oid(0), oid(1)])])));
        }
        all.extend((is_ca && self.rarely(30, "inhibits")).then(|| (54, vec![der::INTEGER, 1, 0])));
        all
    }

    /// An alternative name, or the base of a subtree.
    fn name(&mut self, is_base: bool) -> Vec<u8> {
        if is_base && self.rarely(5, "O=One") {
            return write(0xa4, &[&distinguished(&["one".to_owned()], 0x13)]);
        }
        let (tag, names, bases) = NAMES[*self.rng.pick(&[0, 0, 1, 2, 3])];
        let body = *self.rng.pick(if is_base { bases } else { names });
        self.story += &format!(" {tag:x}:{}", body.escape_ascii());
        write(tag, &[body])
    }
}
