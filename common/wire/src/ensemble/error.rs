//! Defines the errors that can occur when parsing a membership.

use std::fmt;

/// The length to which a key is truncated in an error.
const KEY_BYTES_MAX: usize = 64;

/// The reason why a membership is invalid.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MembershipErrorKind {
    /// The text does not fit in an election notification.
    Length,
    /// A `\u` escape is not followed by four hexadecimal digits.
    Escape,
    /// A key is not allowed in a dynamic configuration.
    Key,
    /// A server ID is not a number or is out of range.
    Sid,
    /// A server line is malformed.
    Form,
    /// A port is not a number.
    Port,
    /// A port is below 0 or above 65535.
    PortRange,
    /// The quorum port and the election port are the same.
    SamePorts,
    /// Two addresses of a server use the same port on the same host.
    SameHost,
    /// A server has multiple addresses, but `multiAddress.enabled` is off.
    SeveralAddresses,
    /// A role is neither `participant` nor `observer`.
    Role,
    /// Two addresses of a server have different roles.
    RolesDiffer,
    /// A group is not a list of server IDs.
    Group,
    /// A server is in two groups.
    TwoGroups,
    /// A voter does not belong to any group.
    NoGroup,
    /// A group names a server that has no weight, because it is not a voter.
    NoVoter,
    /// A weight is not a number or is out of range.
    Weight,
    /// The version is negative or is not a hexadecimal number.
    Version,
    /// There are no voters, or a single voter has observers, and the settings do not allow that.
    Voters,
}

impl MembershipErrorKind {
    /// Returns whether an election notification with this error makes a ZooKeeper server ignore all
    /// other servers until it is restarted. ZooKeeper merely logs the other errors.
    pub fn stops_elections(self) -> bool {
        use MembershipErrorKind::*;
        matches!(self, Escape | Sid | PortRange | Group | NoVoter | Weight | Version | Voters)
    }

    /// Builds an error that names the offending key.
    pub fn at(self, key: &str) -> MembershipError {
        let end = key.floor_char_boundary(KEY_BYTES_MAX);
        MembershipError { key: key[..end].to_owned(), fault: self }
    }
}

impl fmt::Display for MembershipErrorKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            MembershipErrorKind::Length => "is too long for an election notification",
            MembershipErrorKind::Escape => "contains a \\u escape without four hexadecimal digits",
            MembershipErrorKind::Key => "is not a valid key in a dynamic configuration",
            MembershipErrorKind::Sid => "has a server ID that is not a non-negative integer",
            MembershipErrorKind::Form => {
                "does not have the form host:port:port[:role][;[host:]port]"
            }
            MembershipErrorKind::Port => "has a port that is not a number",
            MembershipErrorKind::PortRange => "has a port outside the range 0 to 65535",
            MembershipErrorKind::SamePorts => "has the same port for quorum and election",
            MembershipErrorKind::SameHost => "uses the same host and port twice",
            MembershipErrorKind::SeveralAddresses => {
                "has several addresses, but multiAddress.enabled is off"
            }
            MembershipErrorKind::Role => "has a role that is neither `participant` nor `observer`",
            MembershipErrorKind::RolesDiffer => "has addresses with different roles",
            MembershipErrorKind::Group => "is not a list of server IDs such as 1:2:3",
            MembershipErrorKind::TwoGroups => "names a server that is in another group",
            MembershipErrorKind::NoGroup => "is a voter but does not belong to a group",
            MembershipErrorKind::NoVoter => "is not a voter and has no weight",
            MembershipErrorKind::Weight => "has a weight that is not a number from 0 to 4294967295",
            MembershipErrorKind::Version => "is not a non-negative hexadecimal number",
            MembershipErrorKind::Voters => {
                "has too few voters for the current standaloneEnabled setting"
            }
        })
    }
}

/// An error in a membership, together with its location.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MembershipError {
    /// The offending key or a description of the location, truncated if it is long.
    pub key: String,
    pub fault: MembershipErrorKind,
}

impl fmt::Display for MembershipError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.key, self.fault)
    }
}

impl std::error::Error for MembershipError {}
