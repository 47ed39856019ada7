# Runs on all members at once, and restarts none. The leader puts the list in force when enough files have it.
# The files of a minority cannot remove the other voters, unless new voters take their place. A running voter may be
# needed for the quorum until the stopped ones are gone, so each attempt tries all that are left.
- name: Remove the voters that leave
  ansible.builtin.shell: |
    members() { zkctl -s 127.0.0.1:{{ zk_agent_client_port }} cluster status | cut -f 1; }
    leaving() { grep -Ex '{{ leaving | join('|') }}'; }
    for id in $(members | leaving); do zkctl -s 127.0.0.1:{{ zk_agent_client_port }} cluster remove "$id"; done
    left=$(members)
    [ -n "$left" ] && ! echo "$left" | leaving
  vars:
    voters: "{{ zk_agent_now | select('search', '=participant=') | map('regex_replace', '=.*', '') | list }}"
    leaving: "{{ voters | difference(zk_agent_wanted | map('regex_replace', '=.*', '') | list) }}"
    added: "{{ zk_agent_wanted | select('search', '=participant') | map('regex_replace', '=.*', '') | difference(voters) }}"
  register: zk_agent_removal
  until: zk_agent_removal.rc == 0
  retries: "{{ zk_agent_wait }}"
  delay: 1
  run_once: true
  when: leaving | length > 0 and added | length == 0 and not ansible_check_mode

- name: Replace only the list in the settings
  ansible.builtin.set_fact:
    zk_agent_is: "{{ zk_agent_is | combine({'settings': (rest ~ zk_agent_list) | b64encode}) }}"
  vars:
    rest: "{{ zk_agent_is.settings | b64decode | zk_agent_without_keys('server[.].*|standaloneEnabled') }}"

- name: Write the list
  ansible.builtin.copy:
    content: "{{ zk_agent_is.settings | b64decode }}"
    dest: /etc/zk-agent/zoo.cfg
    validate: zk-agent check-config %s

- name: Reload the server
  ansible.builtin.systemd: {name: zk-agent, state: reloaded}

- name: Wait until the list is in force and its members serve
  ansible.builtin.command: "zkctl -s 127.0.0.1:{{ zk_agent_client_port }} cluster status"
  register: zk_agent_status
  changed_when: false
  until: >-
    zk_agent_status.rc == 0 and zk_agent_wanted
    == zk_agent_status.stdout | regex_findall('(?m)^([0-9]+).([a-z]+)') | map('join', '=') | sort
  retries: "{{ zk_agent_wait }}"
  delay: 1
  when: not ansible_check_mode
