//! Deliberately planted bugs, which the simulator enables one at a time to show that it finds them.
//!
//! Bugs that can be injected from outside the core are implemented in the simulator's `planted.rs`.
//! Each of the others is confined to one small function in the core. Without the `bugs` feature,
//! every check is a constant `false`, and the server cannot be built with that feature.

/// A planted bug, as described in [`ALL`]. The numbers refer to ZooKeeper's issue tracker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PlantedBug {
    Zk3911,
    Zk4643,
    Zk4646,
    Zk4785,
    Zk4925,
    Zk2845,
    Zk4837,
    Zk4394,
    Zk3642,
    Zk4685,
    Zk2872,
    Zk3104,
    Zk3701,
    Zk1208,
    Zk2355,
    Zk2846,
    Zk4882,
    Zk2959,
    Zk1549,
    Zk1412,
    AckBeforeSync,
    CommitAlone,
    HalfIsQuorum,
    PromiseInMemory,
    EpochReused,
    ServesEarly,
    TailKept,
    SyncLocal,
    SyncUnconfirmed,
    SyncOfMinority,
    CommitOutOfOrder,
    SessionReused,
    WatchLost,
    EventAfterReply,
    MultiInPart,
    ReadOvertakes,
    RequestDropped,
    CommittedCutOff,
    EphemeralsOfOthers,
    EmptyDiskVotes,
    TxnTwice,
    TtlIgnored,
    ZxidsTrusted,
    FloorIgnored,
    FileTrusted,
    MemberRunsAlone,
    ShortLogServed,
    EpochBelowVersion,
    WrongTreeReady,
    VoteInRepair,
    FilesMovedFirst,
    LeaderAlwaysRight,
    ReplyOfAnother,
    ReturnOvertakes,
    DeposedAdmits,
    EndingForgotten,
    ReleasedUnsynced,
    ReleasedUnapplied,
    ResumeUnlogged,
    EpochUnchecked,
    HeldAnswered,
    HeldFromLoss,
    HeldRenewed,
    AnswersWithoutLease,
    AnswersUnreported,
    WaitCounted,
    RepairEndsEarly,
    OutvotedFilesRemoved,
    UnreachableWins,
    MinorityLeaderWaits,
    WaitsForOwnDisk,
    FloorAheadOfLog,
    ClosedSentAgain,
    AdoptedAbove,
    WatchNotKept,
    ObserverKeepsLeader,
    SyncOfAnother,
    StandaloneUnmarked,
    EmptyJoinerCounts,
    NewListTruncated,
    NewListUnstored,
    CreateFailsUnsynced,
    CreateFailsOnPending,
    CreateOvertaken,
    TreeKept,
    ReleasedTreeVotes,
    ReleasedTreeSaved,
    StaleListCounts,
    MinorityReplacesVoters,
    ForeignListServes,
    LateReportCounts,
    KeeperNotHandedOver,
    KeeperPositionsLost,
    ReadTrustsLease,
    ReadSharesSync,
    ReadUnapplied,
    WrongPasswordCloses,
    FormulaKept,
    KeyIssuedEarly,
    KeyTakenBack,
    KeysNotAdopted,
    LearnerHurried,
    MovedAtAnswer,
    PasswordJudgedEarly,
    UpgradeUnawaited,
    /// A request can expand into a transaction of any size. This bug is not in [`ALL`], because the
    /// simulator only sends small requests.
    TxnUnbounded,
    /// A server started from a copy of a member's disk is mistaken for that member. This bug and
    /// the next five are found by scripted schedules.
    CopyTrusted,
    /// A server leads with a membership whose reconfig transaction it does not have.
    ReconfigUnchecked,
    /// Only the stored addresses are dialed.
    FileAddressesIgnored,
    /// Former members continue to serve clients after the ensemble has been recovered elsewhere.
    RecoveryIgnored,
    /// Any recovered server at a member's address stops the ensemble.
    AnyRecoveryStops,
    /// A server accepts votes and memberships from a different ensemble.
    ForeignListAdopted,
}

/// The bugs that random simulation must find, each with its command-line name and description.
pub const ALL: &[(PlantedBug, &str, &str)] = &[
    (PlantedBug::Zk3911, "3911", "NEWLEADER is acknowledged before the history is on disk"),
    (PlantedBug::Zk4643, "4643", "the current epoch is stored before its transactions are on disk"),
    (
        PlantedBug::Zk4646,
        "4646",
        "transactions from a DIFF are not logged until clients are served",
    ),
    (PlantedBug::Zk4785, "4785", "transactions from a DIFF are applied but never logged"),
    (PlantedBug::Zk4925, "4925", "transactions from a DIFF are missing from the transaction cache"),
    (
        PlantedBug::Zk2845,
        "2845",
        "a vote uses the last applied zxid instead of the last logged zxid",
    ),
    (PlantedBug::Zk4837, "4837", "snapshots after a truncation point are not removed"),
    (PlantedBug::Zk4394, "4394", "a learner drops proposals that arrive during synchronization"),
    (PlantedBug::Zk3642, "3642", "a received database takes effect before it is on disk"),
    (PlantedBug::Zk4685, "4685", "proposals are acknowledged before NEWLEADER"),
    (
        PlantedBug::Zk2872,
        "2872",
        "NEWLEADER is acknowledged before the received database is on disk",
    ),
    (PlantedBug::Zk3104, "3104", "transactions committed during a database transfer are not sent"),
    (PlantedBug::Zk3701, "3701", "the log is truncated in memory but not on disk"),
    (PlantedBug::Zk1208, "1208", "a session that is closing may still create ephemerals"),
    (PlantedBug::Zk2355, "2355", "a follower keeps the ephemerals of a session that ended"),
    (PlantedBug::Zk2846, "2846", "a DIFF omits a transaction"),
    (PlantedBug::Zk4882, "4882", "a snapshot contains transactions that are not logged yet"),
    (PlantedBug::Zk2959, "2959", "observers count toward quorums"),
    (PlantedBug::Zk1549, "1549", "a vote uses the accepted epoch instead of the current epoch"),
    (PlantedBug::Zk1412, "1412", "restored watches fire even though nothing changed"),
    (
        PlantedBug::AckBeforeSync,
        "ack-before-sync",
        "a transaction is acknowledged before the disk sync",
    ),
    (PlantedBug::CommitAlone, "commit-alone", "a leader commits without waiting for a quorum"),
    (PlantedBug::HalfIsQuorum, "half-is-quorum", "exactly half of the voters count as a quorum"),
    (
        PlantedBug::PromiseInMemory,
        "promise-in-memory",
        "an epoch is acknowledged before it is stored",
    ),
    (PlantedBug::EpochReused, "epoch-reused", "a new leader reuses the last accepted epoch"),
    (PlantedBug::ServesEarly, "serves-early", "a leader serves before a quorum has its history"),
    (PlantedBug::TailKept, "tail-kept", "a learner keeps transactions that its leader lacks"),
    (PlantedBug::SyncLocal, "sync-local", "a sync is answered without contacting the leader"),
    (
        PlantedBug::SyncUnconfirmed,
        "sync-unconfirmed",
        "a leader answers syncs without asking a quorum",
    ),
    (PlantedBug::SyncOfMinority, "sync-of-minority", "a leader and any one learner confirm a sync"),
    (PlantedBug::CommitOutOfOrder, "commit-out-of-order", "commits are sent in the wrong order"),
    (PlantedBug::SessionReused, "session-reused", "session IDs are reused after a restart"),
    (
        PlantedBug::WatchLost,
        "watch-lost",
        "a client that moves does not get the events that it missed",
    ),
    (
        PlantedBug::EventAfterReply,
        "event-behind-reply",
        "a reply overtakes the event of its change",
    ),
    (PlantedBug::MultiInPart, "multi-in-part", "a failed multi is partially applied"),
    (PlantedBug::ReadOvertakes, "read-overtakes", "a read overtakes the writes of its session"),
    (PlantedBug::RequestDropped, "request-dropped", "forwarded writes are occasionally dropped"),
    (PlantedBug::CommittedCutOff, "committed-cut-off", "TRUNC uses the leader's last applied zxid"),
    (
        PlantedBug::EphemeralsOfOthers,
        "ephemerals-of-others",
        "closing a session deletes another session's znodes",
    ),
    (PlantedBug::EmptyDiskVotes, "empty-disk-votes", "a server that lost its disk votes at once"),
    (
        PlantedBug::TxnTwice,
        "txn-twice",
        "the last transaction of a transferred database is sent again",
    ),
    (PlantedBug::TtlIgnored, "ttl-ignored", "a znode with a TTL is deleted at the next scan"),
    (
        PlantedBug::ZxidsTrusted,
        "zxids-trusted",
        "equal zxids are assumed to mean equal transactions",
    ),
    (
        PlantedBug::FloorIgnored,
        "floor-ignored",
        "a database transfer discards committed transactions",
    ),
    (
        PlantedBug::FileTrusted,
        "file-trusted",
        "an edited membership takes effect without a reconfig",
    ),
    (
        PlantedBug::MemberRunsAlone,
        "member-runs-alone",
        "a member's data is served by a standalone server",
    ),
    (PlantedBug::ShortLogServed, "short-log-served", "a server starts although its log is gone"),
    (
        PlantedBug::EpochBelowVersion,
        "epoch-below-version",
        "after a restore a reconfig has no effect",
    ),
    (PlantedBug::WrongTreeReady, "wrong-tree-ready", "a tree digest mismatch is only logged"),
    (PlantedBug::VoteInRepair, "vote-in-repair", "a server votes while it repairs itself"),
    (
        PlantedBug::FilesMovedFirst,
        "files-moved-first",
        "a repair begins by moving the damaged files away",
    ),
    (
        PlantedBug::LeaderAlwaysRight,
        "leader-always-right",
        "the leader's digest alone triggers a repair",
    ),
    (PlantedBug::ReplyOfAnother, "reply-of-another", "a learner resumes a session without waiting"),
    (PlantedBug::ReturnOvertakes, "return-overtakes", "a leader resumes a session without waiting"),
    (PlantedBug::DeposedAdmits, "deposed-admits", "a leader resumes a session without a quorum"),
    (
        PlantedBug::EndingForgotten,
        "ending-forgotten",
        "a new leader resumes a session that has begun to end",
    ),
    (
        PlantedBug::ReleasedUnsynced,
        "released-unsynced",
        "held writes are sent again without a sync",
    ),
    (
        PlantedBug::ReleasedUnapplied,
        "released-unapplied",
        "held writes are sent again before commits are applied",
    ),
    (
        PlantedBug::ResumeUnlogged,
        "resume-unlogged",
        "a held connection does not learn that its client has moved",
    ),
    (
        PlantedBug::EpochUnchecked,
        "epoch-unchecked",
        "a hold continues even though an epoch was missed",
    ),
    (PlantedBug::HeldAnswered, "held-answered", "held clients get replies and events"),
    (PlantedBug::HeldFromLoss, "held-from-loss", "a hold is counted from the loss of the leader"),
    (PlantedBug::HeldRenewed, "held-renewed", "the end of a hold renews silent sessions too"),
    (
        PlantedBug::AnswersWithoutLease,
        "answers-without-lease",
        "a partitioned server keeps answering",
    ),
    (
        PlantedBug::AnswersUnreported,
        "answers-unreported",
        "a client is answered before it is renewed",
    ),
    (
        PlantedBug::WaitCounted,
        "wait-counted",
        "a session expires while it waits for a stalled disk",
    ),
    (PlantedBug::WaitsForOwnDisk, "waits-for-own-disk", "reads lag behind a slow local disk"),
    (
        PlantedBug::FloorAheadOfLog,
        "floor-ahead-of-log",
        "the saved commit floor is not in the log yet",
    ),
    (PlantedBug::UnreachableWins, "unreachable-wins", "an unreachable server wins every election"),
    (
        PlantedBug::MinorityLeaderWaits,
        "minority-leader-waits",
        "a leader without a quorum waits until initLimit expires",
    ),
    (
        PlantedBug::RepairEndsEarly,
        "repair-ends-early",
        "a repair loses an acknowledged transaction",
    ),
    (
        PlantedBug::OutvotedFilesRemoved,
        "outvoted-files-removed",
        "a repair keeps no copy of the files",
    ),
    (
        PlantedBug::ClosedSentAgain,
        "closed-sent-again",
        "the writes of a closed connection are sent again",
    ),
    (
        PlantedBug::AdoptedAbove,
        "adopted-above",
        "connections are adopted even though newer transactions were loaded",
    ),
    (PlantedBug::WatchNotKept, "watch-not-kept", "a restart keeps only one watch of a connection"),
    (
        PlantedBug::ObserverKeepsLeader,
        "observer-keeps-leader",
        "a voter that connects as an observer keeps the leader from stepping down",
    ),
    (
        PlantedBug::SyncOfAnother,
        "sync-of-another",
        "a late write of an earlier connection confirms a sync",
    ),
    (PlantedBug::StandaloneUnmarked, "standalone-unmarked", "a hold outlasts a standalone period"),
    (
        PlantedBug::NewListUnstored,
        "new-list-unstored",
        "a reconfig commits before its voters store it",
    ),
    (
        PlantedBug::EmptyJoinerCounts,
        "empty-joiner-counts",
        "a server without data counts toward the quorum of a proposed membership",
    ),
    (
        PlantedBug::NewListTruncated,
        "new-list-truncated",
        "transactions from a newer membership are treated as uncommitted",
    ),
    (
        PlantedBug::CreateFailsUnsynced,
        "create-fails-unsynced",
        "a member answers NODEEXISTS without a sync",
    ),
    (
        PlantedBug::CreateFailsOnPending,
        "create-fails-on-pending",
        "NODEEXISTS is answered for a znode that is not committed",
    ),
    (
        PlantedBug::CreateOvertaken,
        "create-overtaken",
        "a write overtakes a create that waits for a sync",
    ),
    (PlantedBug::TreeKept, "tree-kept", "a member keeps its tree while it loads another one"),
    (PlantedBug::ReleasedTreeVotes, "released-tree-votes", "a member votes without its tree"),
    (
        PlantedBug::ReleasedTreeSaved,
        "released-tree-saved",
        "a member writes a snapshot without its tree",
    ),
    (PlantedBug::StaleListCounts, "stale-list-counts", "a file that missed a reconfig undoes it"),
    (
        PlantedBug::MinorityReplacesVoters,
        "minority-replaces-voters",
        "the files of a minority replace the other voters",
    ),
    (
        PlantedBug::ForeignListServes,
        "foreign-list-serves",
        "a server whose file describes another ensemble accepts clients",
    ),
    (
        PlantedBug::LateReportCounts,
        "late-report-counts",
        "an edit that reaches the leader after a reconfig undoes it",
    ),
    (
        PlantedBug::KeeperNotHandedOver,
        "keeper-not-handed-over",
        "a restart turns a Keeper connection into an ordinary one",
    ),
    (
        PlantedBug::KeeperPositionsLost,
        "keeper-positions-lost",
        "a resent multi forgets its create-if-not-exists operations",
    ),
    (
        PlantedBug::ReadTrustsLease,
        "read-trusts-lease",
        "a member with a lease answers a linearizable read without a sync",
    ),
    (
        PlantedBug::ReadSharesSync,
        "read-shares-sync",
        "a sync confirms linearizable reads that arrived after it was sent",
    ),
    (
        PlantedBug::ReadUnapplied,
        "read-unapplied",
        "a linearizable read is answered before earlier commits are applied",
    ),
    (
        PlantedBug::WrongPasswordCloses,
        "wrong-password-closes",
        "a wrong password closes the connection of the session's owner",
    ),
    (
        PlantedBug::FormulaKept,
        "formula-kept",
        "the formula's passwords are still accepted after a transition",
    ),
    (
        PlantedBug::KeyIssuedEarly,
        "key-issued-early",
        "passwords are issued before a quorum has stored their key",
    ),
    (
        PlantedBug::KeysNotAdopted,
        "keys-not-adopted",
        "a new leader ignores the newer session keys of its followers",
    ),
    (
        PlantedBug::KeyTakenBack,
        "key-taken-back",
        "a second order during a transition makes the members issue the previous key again",
    ),
    (
        PlantedBug::UpgradeUnawaited,
        "upgrade-unawaited",
        "a transition does not wait for a local session that becomes global",
    ),
    (
        PlantedBug::LearnerHurried,
        "learner-hurried",
        "a transition's deadline ignores the timeouts of a learner's local sessions",
    ),
    (
        PlantedBug::MovedAtAnswer,
        "moved-at-answer",
        "a session counts as moved as soon as its new password is sent",
    ),
    (
        PlantedBug::PasswordJudgedEarly,
        "password-judged-early",
        "a member calls a password wrong without a sync",
    ),
];

/// Looks up a bug by its command-line name.
pub fn named(name: &str) -> Option<PlantedBug> {
    ALL.iter().find(|(_, known, _)| *known == name).map(|(bug, ..)| *bug)
}

/// Whether this build includes the planted bugs.
pub const COMPILED: bool = cfg!(feature = "bugs");

#[cfg(feature = "bugs")]
thread_local! {
    static BUG: std::cell::Cell<Option<PlantedBug>> = const { std::cell::Cell::new(None) };
}

/// Enables one bug on the current thread, or disables all bugs if `bug` is `None`.
#[cfg(feature = "bugs")]
pub fn switch(bug: Option<PlantedBug>) {
    BUG.set(bug);
}

/// Returns whether `bug` is enabled on the current thread.
#[cfg(feature = "bugs")]
pub fn on(bug: PlantedBug) -> bool {
    BUG.get() == Some(bug)
}

/// Returns `false`, because this build has no planted bugs.
#[cfg(not(feature = "bugs"))]
#[inline(always)]
pub const fn on(_: PlantedBug) -> bool {
    false
}
