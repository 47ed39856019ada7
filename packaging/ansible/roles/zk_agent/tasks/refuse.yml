# Checks before any change.
- name: Keep zk-agent off ZooKeeper's port
  ansible.builtin.assert:
    that: zk_agent_is.other == ''
    fail_msg: >-
      {{ zk_agent_is.other }} on this host, and zk-agent would replace it without its data: run migrate.yml to replace
      ZooKeeper, or stop and disable that server first
    quiet: true

- name: Protect the data of a standalone server
  ansible.builtin.assert:
    that: groups[zk_agent_group][0] == inventory_hostname and not zk_agent_serving
    fail_msg: >-
      it stands alone and has data ({{ zk_agent_is.znodes }} znodes), and only the first host of a new ensemble can
      bring data: let it be the first of the group, or run zkctl cluster reset there
    quiet: true
  when: zk_agent_is.mode == 'standalone' and zk_agent_is.znodes | int > 0

- name: Keep the data and log directories
  vars:
    zk_agent_next_data_dir: "{{ zk_agent_config.dataDir | default(zk_agent_data_dir) }}"
    zk_agent_next_log_dir: "{{ zk_agent_config.dataLogDir | default(zk_agent_next_data_dir, true) }}"
    # The number of znodes is unknown while the server is stopped.
    zk_agent_is_empty: "{{ zk_agent_is.znodes | int < 1 if zk_agent_is.znodes else not zk_agent_named_files.stored }}"
  ansible.builtin.assert:
    that:
      - zk_agent_current_data_dir.rstrip('/') == zk_agent_next_data_dir.rstrip('/')
      - (zk_agent_current_log_dir or zk_agent_current_data_dir).rstrip('/') == zk_agent_next_log_dir.rstrip('/')
    fail_msg: >-
      the server would restart without its data: set zk_agent_data_dir to {{ zk_agent_current_data_dir }}, and
      {{ 'set dataLogDir in zk_agent_config to ' ~ zk_agent_current_log_dir if zk_agent_current_log_dir else 'omit dataLogDir' }}.
      To change a directory, first edit the host's zoo.cfg and run zk-agent move-data
    quiet: true
  when:
    - zk_agent_current_data_dir != ''
    - zk_agent_is.migrated != '' or zk_agent_is.listed != '' or not zk_agent_is_empty

- name: Keep the plaintext port of a TLS-only server closed
  ansible.builtin.assert:
    that: zk_agent_current.secureClientPort | default('') == '' or zk_agent_has_plaintext_port
    fail_msg: >-
      the server accepts only TLS, but the role opens the plaintext port: manage this ensemble with zkctl ensemble, or
      add clientPort to /etc/zk-agent/zoo.cfg to accept that
    quiet: true

- name: Show the settings that the inventory does not have
  vars:
    removed: >-
      {{ zk_agent_current | reject('match', 'server[.][0-9]|clientPort|standaloneEnabled')
         | difference(zk_agent_inventory_settings | zk_agent_properties | list) | sort }}
  ansible.builtin.debug:
    msg: "warning: the new zoo.cfg will not have {{ removed | join(', ') }}; to keep a setting, add it to zk_agent_config"
  when: zk_agent_manages_config and removed | length > 0

- name: Keep the protections that do not come from the inventory
  vars:
    lost: "{{ zk_agent_is.settings | b64decode | zk_agent_lost_protections(zk_agent_inventory_settings) }}"
  ansible.builtin.assert:
    that: lost | length == 0
    fail_msg: >-
      the new zoo.cfg would turn off {{ lost | join(', ') }}: add these and the other security settings of
      /etc/zk-agent/zoo.cfg to the inventory (zk_agent_config, or the zk_agent_tls variables), or turn them off in that file
    quiet: true

- name: Show the protections that the inventory turns off
  vars:
    ended: "{{ zk_agent_is.settings | b64decode | zk_agent_ended_protections(zk_agent_inventory_settings) }}"
  ansible.builtin.debug:
    msg: "warning: the inventory replaces {{ ended.items() | map('join', '=') | join(', ') }}; to keep that, set it there"
  when: ended | length > 0

- name: Keep the address of the plaintext port
  vars:
    in_line: "{{ zk_agent_own_line | regex_findall('^[^;]*;([^;]+):[0-9]+(?:;|$)') | join | trim('[]') }}"
    address: "{{ zk_agent_current.clientPortAddress | default(in_line, true) | default('::', true) }}"
    closes: "{{ zk_agent_tls_dir | length > 0 and zk_agent_tls_port | int > 0 }}"
  when: zk_agent_has_plaintext_port and 'clientPortAddress' not in zk_agent_config
  block:
    - name: Keep the plaintext clients of a server with TLS
      ansible.builtin.assert:
        that: address in ['127.0.0.1', 'localhost']
        fail_msg: >-
          with TLS, the plaintext port would stop accepting remote clients: set clientPortAddress in zk_agent_config to
          '{{ address }}' to keep them, or to 127.0.0.1 if they all use TLS
        quiet: true
      when: closes
    - name: Keep a restricted port from opening at the first run
      ansible.builtin.assert:
        that: address in ['::', '0.0.0.0']
        fail_msg: >-
          the plaintext port listens only on {{ address }}, and would listen on all addresses: set clientPortAddress in
          zk_agent_config to '{{ address }}', or to '::' to accept that
        quiet: true
      when: not closes and not zk_agent_manages_config and zk_agent_is.listed ~ zk_agent_is.migrated != ''

- name: Keep a restricted TLS port from opening at the first run
  vars:
    in_line: "{{ zk_agent_own_line | regex_findall('^[^;]*;[^;]*;([^;]+):[0-9]+$') | join | trim('[]') }}"
    address: "{{ zk_agent_current.secureClientPortAddress | default(in_line, true) | default('::', true) }}"
  ansible.builtin.assert:
    that: address in ['::', '0.0.0.0']
    fail_msg: >-
      the TLS port listens only on {{ address }}, and would listen on all addresses: set secureClientPortAddress in
      zk_agent_config to '{{ address }}', or to '::' to accept that
    quiet: true
  when: not zk_agent_manages_config and 'secureClientPortAddress' not in zk_agent_config

- name: Keep the id of a member
  ansible.builtin.assert:
    that: zk_agent_is.myid == zk_agent_id | string
    fail_msg: >-
      it is server {{ zk_agent_is.myid }}, and would become {{ zk_agent_id }}: give each host its zk_agent_id
    quiet: true
  when: zk_agent_is.listed != '' and zk_agent_is.myid != ''

- name: Give a new host a new id
  vars:
    known: "{{ zk_agent_now | select('match', zk_agent_id ~ '=') | map('regex_replace', '.*=', '') | list }}"
  ansible.builtin.assert:
    that: not known or known[0] == zk_agent_wanted_line[0][0]
    fail_msg: "server {{ zk_agent_id }} is {{ known | join }}: give this host a zk_agent_id that no member has had"
    quiet: true
  when: zk_agent_is.listed == '' and zk_agent_serving | length > 0

- name: Refuse a change of the members that could not be completed
  ansible.builtin.assert:
    that: item.holds
    fail_msg: "the inventory has other members than {{ zk_agent_now | join(' ') }}, and {{ item.otherwise }}"
    quiet: true
  loop:
    - holds: "{{ zk_agent_by_site | default(false) and zk_agent_all | length == groups[zk_agent_group] | length }}"
      otherwise: "not all hosts take part: run site.yml, without --limit"
    - holds: "{{ zk_agent_serving | length > 0 }}"
      otherwise: "those have no quorum: start them, or see zkctl cluster recover"
    - holds: "{{ zk_agent_serving | rejectattr('id') | list | length == 0 }}"
      otherwise: "a server is too old to change them safely: first upgrade with the old list of hosts"
    - holds: "{{ not zk_agent_is.listed or zk_agent_wanted_line == zk_agent_current_line }}"
      otherwise: "this host's line changes too: first run with the old list of hosts"
  loop_control: {label: check}
  when: zk_agent_resizes

- name: TLS between servers
  ansible.builtin.assert:
    that: zk_agent_tls_quorum in ['', 'accept', 'dial', 'only'] and (zk_agent_tls_dir != '' or zk_agent_tls_quorum == '')
    fail_msg: >-
      zk_agent_tls_quorum={{ zk_agent_tls_quorum }}: must be accept, dial or only, and needs zk_agent_tls_dir
    quiet: true

- name: Turn on TLS between servers in steps
  ansible.builtin.assert:
    that: zk_agent_current.sslQuorum | default('') | lower == 'true'
    fail_msg: >-
      the members connect to each other without TLS, and would lose their quorum: run with zk_agent_tls_quorum set to
      accept, then dial, then only, or set it to '' to keep plaintext
    quiet: true
  when: zk_agent_tls_quorum == 'only' and zk_agent_is.listed != '' and (zk_agent_now | length > 1 or zk_agent_resizes)

- name: Refuse reconfigEnabled
  ansible.builtin.assert:
    that: zk_agent_config.reconfigEnabled | default(false) | string | lower != 'true'
    fail_msg: >-
      reconfigEnabled: a server would rewrite the file that the role writes, and each would undo what the other did:
      change members in the inventory, or use zkctl cluster without the role
    quiet: true

- name: Find the hosts that stay and those that join
  ansible.builtin.group_by:
    key: "zk_agent_{{ 'staying' if zk_agent_is.listed else 'joining' }}"
  changed_when: false
  when: zk_agent_resizes
