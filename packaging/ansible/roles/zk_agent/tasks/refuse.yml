# Checks before any change. Two members without data are a quorum, and would discard the data of the third.
- name: Protect the data of a standalone server
  ansible.builtin.assert:
    that: zk_agent_is.mode != 'standalone' or zk_agent_is.zxid == '0x0' or groups[zk_agent_group][0] == inventory_hostname
    fail_msg: >-
      it stands alone and has data (zxid {{ zk_agent_is.zxid }}), which would be lost beside members without:
      let it be the first of the group, or stop it and move {{ zk_agent_data_dir }} away
    quiet: true

- name: TLS between servers
  ansible.builtin.assert:
    that: zk_agent_tls_quorum in ['', 'accept', 'dial', 'only'] and (zk_agent_tls_dir != '' or zk_agent_tls_quorum == '')
    fail_msg: >-
      zk_agent_tls_quorum={{ zk_agent_tls_quorum }}: must be accept, dial or only, and needs zk_agent_tls_dir
    quiet: true

- name: Refuse reconfigEnabled
  ansible.builtin.assert:
    that: zk_agent_config.reconfigEnabled | default(false) | string | lower != 'true'
    fail_msg: >-
      reconfigEnabled: a server would rewrite the file that the role writes, and each would undo what the other did:
      change members in the inventory, or use zkctl cluster without the role
    quiet: true
