//! Maps log events to the journal's 128-bit message IDs.
//!
//! An event is recognized by the prefix of its log line. The IDs are documented in
//! `systemd/zk-agent.catalog` and `systemd/zk-agent.zh_CN.catalog`. An ID keeps its meaning even if
//! the message is reworded.

use crate::log_events;

/// Each event's message ID and line prefix. Prefixes omit the `core: ` of the core's messages.
pub const EVENTS: &[(u128, &str)] = &[
    (0x4704432b_19d95a17_98d37477_21e3642d, log_events::SERVING),
    (0x4f8be54d_75f156f7_8f8f24e3_54813d69, log_events::START_FAILED),
    (0x584135b3_f36755ab_8ba8936a_8b8813cc, log_events::STOPPED),
    (0x30fca7bf_716e56ad_bf734c8e_f559ad71, log_events::SERVER_STOPPING),
    (0x18951eef_5db55311_93096d7b_b589eda4, log_events::SETTINGS_RELOADED),
    (0x14202f89_77ea5544_b9e9efcb_f982d1bb, log_events::NEEDS_RESTART),
    (0x6425120b_43c65e08_a98d2398_1f0fd9cd, log_events::RELOAD_REFUSED),
    (0xb964b50f_77ae56cd_96bfbbd3_7182ac17, log_events::SERVER_STALLED),
    (0xe8155b48_5b3a4d65_b398d58a_159cbce5, log_events::LONG_LIST),
    (0x9b0e7c8d_8dd8594c_882a80ee_f7b47ec6, log_events::SNAPSHOT_FAILED),
    (0x41e75321_15c45567_9caaf7f3_b7ba1e7d, log_events::SNAPSHOT_TAKEN),
    (0xa98a1611_75295444_a61413c9_07199775, log_events::SLOW_SYNC),
    (0xeb6843be_a29940b4_872378de_c8b428e9, log_events::HISTORY_SHORTENED),
    (0x7590d178_3a3458a0_99b28073_5097c79c, log_events::DISK_FULL),
    (0x3c61f0d2_8a7b4e19_b5d4207e_96c1a8f3, log_events::SEGMENT_NOT_CREATED),
    (0x1df95996_9d2f53c9_89e87d0e_635624b1, log_events::DISK_HAS_SPACE),
    (0xdea397f5_eb685837_a0493ce7_02be0052, log_events::LOG_FULL),
    (0xf197279a_ca8351f1_b1c56178_2729b710, log_events::LOG_HAS_SPACE),
    (0x99961130_037d5559_acdc4659_a4d4716c, log_events::DISK_RECOVERED),
    (0x6f08eefa_33015c6a_8e282e3f_98ce2d21, log_events::STORED_DIGEST_MISMATCH),
    (0x1a6f6469_9e1d5360_a3a66363_de379a8e, log_events::DIGEST_MISMATCH),
    (0x7bb43d99_3a7f471d_a14dcf69_fae1668b, log_events::HISTORY_DIVERGED),
    (0x4d04c480_e99c4130_97bfcbc9_cade9db8, log_events::QUORUM_WAS_EMPTY),
    (0xd965ad0d_1f664bf2_9225f00b_465123a5, log_events::REPAIR_BEGUN),
    (0xe8450efe_4bd44ffe_b22f91f8_d95b466d, log_events::REPAIR_DONE),
    (0xa45f9b1a_fa1c5d1b_9ed98ae2_9712c5b6, log_events::LOOKING),
    (0x79f46137_8cb4527c_a08f914d_d9a15f49, log_events::WAITING_FOR_VOTERS),
    (0x20982e5b_0d6651ab_9d6b41ce_ae7a4620, log_events::ELECTED),
    (0xf191222b_eff0546c_b46045e9_6a846541, log_events::LEADING),
    (0xad183c18_01555f6c_81e046c6_92759d6b, log_events::FOLLOWING),
    (0x4c056577_2d3f53d7_9d1e355f_403b1df8, log_events::HANDING_OVER),
    (0x1764f990_0f1f5f2f_b6e682b9_da26bfa4, log_events::READ_ONLY),
    (0xd229ebef_ed3b5a18_bb70ec17_252a0cea, log_events::CONFIGURATION_IN_FORCE),
    (0x999a1daf_ef735bb8_8595934d_59ac2e50, log_events::SESSION_EXPIRED),
    (0xc731f073_c7e95a53_8a311d0e_19bb6d3c, log_events::SOFT_QUOTA),
    (0xb39834cb_fe6b5150_8d64e12d_3523be35, log_events::OUTPUT_OVERFLOW),
    (0xc44d29e1_194f53d1_b2be3ac2_cf8fcae2, log_events::BIND_FAILED),
    (0x6a4aebd4_2d6a5e31_bf584f82_bff00528, log_events::PEER_NOT_REACHED),
    (0xe6b27c9a_b9ed570f_b90f24f5_05ed3055, log_events::WRITE_REFUSED),
    (0xde59eeb4_589158ab_9c67137b_e8b97389, log_events::CLIENT_PORT_REFUSED),
    (0xfab87348_2ca85889_a2d08c69_ffb04e27, log_events::SOCKET_DIFFERS),
    (0x5326c3c5_cf1f533a_aa1db436_ad1e023c, log_events::SOCKET_UNUSED),
    (0x6463b083_7bed58ee_83d7a47b_cddf110f, log_events::WATCHDOG_WITHHELD),
    (0x1f1024ae_972a5f92_9230de1a_8a283601, log_events::MEMORY_SCARCE),
    (0xd841b8c2_de8450f4_84862889_45a11033, log_events::MEMORY_LIMITED),
    (0x62c0733f_eb8f5200_8ebba5d2_e18578ad, log_events::LINES_LOST),
    (0x738e994b_00dc5903_b08d6fc4_260b08e0, log_events::PANIC),
    (0x1653b82b_f4395f3d_9bb1bbaf_8b172919, log_events::AUDIT),
    (0xf8c6d9cc_656b44a3_9305cb1e_81a94d13, log_events::CLIENTS_HELD),
    (0xfbe976cf_acd74930_91321af7_f54f0b7b, log_events::CLIENTS_RELEASED),
    (0xb997d310_48ef40da_97c88d15_f8bdb6f8, log_events::SNAPSHOT_BEFORE_STOP),
    (0x77e85dbb_e0e8415d_8ee81648_1d80f1be, log_events::HANDED_OVER),
    (0x018402ec_e73549c2_94df55d0_178e5f3e, log_events::NOT_HANDED_OVER),
    (0xae2fa972_f0174288_a25b7c97_a09cc606, log_events::ADOPTED),
    (0x60b9fe9b_5f1c437f_9e3d72a9_c9123864, log_events::NOT_ADOPTED),
    (0x3c1f6b52_9a0e4d77_8e54b1c9_d27a60f3, log_events::FILES_REMOVED),
    (0x8d27c5e4_61b34f0a_a7c93e58_f4102b6d, log_events::CLIENT_REVOKED),
];

/// Returns the message ID for a log line, if it has one.
pub fn id_of(line: &str) -> Option<u128> {
    let event = EVENTS.iter().find(|(_, prefix)| {
        // The match must end at a word boundary.
        line.strip_prefix(prefix).is_some_and(|rest| {
            let next = rest.bytes().next();
            next.is_none_or(|byte| !byte.is_ascii_alphanumeric() && byte != b'_')
        })
    });
    event.map(|(id, _)| *id)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn lines_have_the_id_of_their_event() {
        assert_eq!(id_of("disk: slow_sync took_ms=7 syncs=1"), id_of("disk: slow_sync"));
        assert!(id_of("disk: slow_sync took_ms=7 syncs=1").is_some());
        assert_eq!(id_of("disk: slow_synchronous"), None);
        assert_eq!(id_of("net: something"), None);
    }

    #[test]
    fn no_two_events_are_one() {
        let ids: BTreeSet<u128> = EVENTS.iter().map(|(id, _)| *id).collect();
        assert_eq!(ids.len(), EVENTS.len());
        for (id, prefix) in EVENTS {
            assert_eq!(id_of(prefix), Some(*id), "{prefix} matches another event's prefix");
        }
    }
}
