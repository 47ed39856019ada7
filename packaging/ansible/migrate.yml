# Replaces ZooKeeper with zk-agent, member by member, the leader last:
#   ansible-playbook -i inventory.yml migrate.yml
#
# The group zk_agent names the hosts of the old ensemble. Settings and data come from the hosts, so the role's
# settings are not used. If the play stops halfway, run it again: migrated hosts are skipped. To go back, on each
# host: zkctl migrate back-to-zookeeper.
- name: Inspect the hosts
  hosts: zk_agent
  any_errors_fatal: true
  become: true
  gather_subset: ["!all", "!min", pkg_mgr]
  tasks:
    - name: Inspect the host and copy the package files
      ansible.builtin.include_role:
        name: zk_agent
        tasks_from: prepare
    - name: Refuse a running zk-agent that was not migrated
      ansible.builtin.assert:
        that: not zk_agent_is.unit.startswith('active') or zk_agent_is.migrated != ''
        fail_msg: >-
          zk-agent runs here, and nothing was migrated to it. Put the old server back first:
          run systemctl disable --now zk-agent, and start ZooKeeper
        quiet: true
    - name: Skip migrated hosts
      ansible.builtin.group_by:
        key: "zk_agent_{{ 'migrated' if zk_agent_is.unit.startswith('active') else 'old' }}"
      changed_when: false

# If a server is down the play stops here: the leader is unknown, and no other server may be stopped.
- name: Check all hosts before any is migrated
  hosts: zk_agent_old
  any_errors_fatal: true
  become: true
  gather_facts: false
  tasks:
    - name: Install the packages
      ansible.builtin.include_role:
        name: zk_agent
        tasks_from: packages-at-rest
    - name: Refuse unsupported settings
      ansible.builtin.command: zkctl migrate from-zookeeper --dry-run
      register: zk_agent_plan
      changed_when: false
    - name: Show the new directories and the settings whose behavior changes
      ansible.builtin.debug:
        msg: "{{ zk_agent_plan.stdout_lines | select('search', '^data(Log)?Dir|\tchanged\t') | map('replace', '\t', ' ') | list }}"
    - name: Find the leader
      ansible.builtin.command: "zkctl -s 127.0.0.1:{{ zk_agent_client_port | default(2181) }} -o json srvr"
      register: zk_agent_srvr
      changed_when: false
    - name: Put the leader last
      ansible.builtin.group_by:
        key: "zk_agent_{{ 'last' if (zk_agent_srvr.stdout | from_json).fields.Mode == 'leader' else 'first' }}"
      changed_when: false

- name: Migrate followers, observers and standalone servers
  hosts: zk_agent_first
  serial: 1
  any_errors_fatal: true
  become: true
  gather_facts: false
  tasks:
    - name: Take over
      ansible.builtin.include_role:
        name: zk_agent
        tasks_from: migrate

- name: Migrate the leader
  hosts: zk_agent_last
  serial: 1
  any_errors_fatal: true
  become: true
  gather_facts: false
  tasks:
    - name: Take over
      ansible.builtin.include_role:
        name: zk_agent
        tasks_from: migrate
