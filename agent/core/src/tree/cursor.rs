//! Tracks the progress of a snapshot or of a database transfer to a learner.

/// Slots that one slice passes at most. They may be free, and then add no bytes to it.
pub(super) const SLICE_SLOTS_MAX: u32 = 1 << 16;

/// Where a running snapshot is.
#[derive(Debug, Default)]
pub struct Cursor {
    pub(super) generation: u8,
    /// A generation since which every znode has got its mark. It is never the next one.
    pub(super) oldest: u8,
    pub(super) active: bool,
    /// For a learner, in Apache's form.
    pub(super) wire: bool,
    pub(super) at: u32,
    pub(super) end: u32,
    pub(super) taken: u32,
    /// Znodes that changed before the cursor came to them.
    pub(super) images: Vec<u8>,
}

impl Cursor {
    /// The mark of znodes that the running snapshot has written, or need not write.
    pub fn generation(&self) -> u8 {
        self.generation
    }

    /// The snapshot is complete, so every znode has its mark.
    pub(super) fn finish(&mut self) {
        self.active = false;
        self.oldest = self.generation;
        self.images = Vec::new();
    }

    pub(super) fn begin(&mut self, end: u32, wire: bool) {
        assert!(!self.active, "a snapshot begins while one runs");
        self.generation = self.generation.wrapping_add(1);
        self.active = true;
        self.wire = wire;
        self.at = 0;
        self.end = end;
        self.taken = 0;
    }
}
