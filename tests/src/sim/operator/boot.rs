//! Loads a simulated server's disk and runs the core's real startup checks.

use zk_core::bugs::{self, PlantedBug};
use zk_core::start::StartupDecision;
use zk_core::{Config, LoadedState};

use crate::sim::SimWorld;

impl SimWorld {
    /// Returns the configuration and recovered state with which a server starts.
    ///
    /// # Errors
    /// Returns the reason if the server refuses to start.
    pub(in crate::sim) fn boot(&mut self, server: usize) -> Result<(Config, LoadedState), String> {
        let wall_ms = self.now_of(server).wall_ms;
        let state = &mut self.servers[server];
        state.member().startup_nonce = u128::from(state.boots) << 8 | (server as u128 + 1);
        let mut config = state.config.clone();
        if state.is_standalone {
            config.ensemble = None;
        }

        let disk = &mut state.disk;
        let mut recovered = disk.load(&config).map_err(|error| error.to_string())?;
        let mut stored = disk.stored.clone();
        let verified = if disk.is_damaged {
            StartupDecision::Damaged("a bit has flipped".to_owned())
        } else {
            stored.on_loaded(&config, server as i64 + 1, &recovered)
        };
        match verified {
            StartupDecision::Loaded => {}
            StartupDecision::Refused(reason) => return Err(reason),
            StartupDecision::Empty => {
                disk.wipe();
                self.counts.count("standalone server without znodes");
                return self.boot(server);
            }
            StartupDecision::Damaged(cause) => {
                stored
                    .on_damage(&config, disk.epochs(), wall_ms)
                    .map_err(|reason| format!("{cause}: {reason}"))?;
                disk.is_damaged = true;
                if bugs::on(PlantedBug::FilesMovedFirst) {
                    disk.lose_log();
                }
                recovered = disk.load(&config).map_err(|error| error.to_string())?;
            }
        }

        disk.stored = stored.clone();
        stored.configure(&mut config);
        if !disk.is_damaged {
            self.on_tree_loaded(server, &mut recovered.tree);
        }
        self.configure_keys(server, &mut config);
        Ok((config, recovered))
    }

    /// Simulates the operator's response to a failed startup, which is to revert the configuration
    /// change or restore the damaged file.
    pub(in crate::sim) fn undo_change(&mut self, server: usize) {
        let state = &mut self.servers[server];
        state.is_standalone = false;
        state.disk.is_damaged = false;
        state.restart_at_ms = Some(self.now_ms + 1_000);
    }
}
