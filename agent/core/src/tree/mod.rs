//! The tree of znodes, with its snapshots, quotas and watches.
//!
//! This layer applies transactions. Client requests are handled by the layers above it.

pub mod arena;
pub mod index;
pub mod compact_set;
pub mod permission_index;
pub mod acl_table;
pub mod znode;
pub mod chunked_table;
pub mod slab;
pub mod digest;
pub mod snapshot_cursor;
pub mod quota_table;
pub mod data_tree;
pub mod compaction;
pub mod siblings;
pub mod kinds;
pub mod weight;
pub mod traversal;
pub mod transfer;
pub mod snapshot;
pub mod update;
pub mod quota;
pub mod apply;
pub mod preallocation;
pub mod snapshot_assembly;
pub mod watch_table;

pub use data_tree::DataTree;
pub use traversal::ZnodePrefetcher;
pub use watch_table::WatchTable;
pub use znode::ZnodeKind;
