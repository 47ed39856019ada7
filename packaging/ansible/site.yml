# Creates and changes an ensemble: ansible-playbook -i inventory.yml site.yml
#
# Hosts are changed one at a time, each only when the others are a quorum and have caught up. The play is idempotent:
# run it with new packages to upgrade, with new settings to apply them, or with other hosts to change the members.
- name: Inspect the hosts
  hosts: zk_agent
  any_errors_fatal: true
  become: true
  # Each host's settings need the addresses of all hosts.
  gather_subset: ["!all", "!min", network, pkg_mgr]
  tasks:
    - name: Inspect the host and copy the package files
      ansible.builtin.include_role:
        name: zk_agent
        tasks_from: prepare
    - name: Refuse unsafe changes
      ansible.builtin.include_role:
        name: zk_agent
        tasks_from: refuse
      vars: {zk_agent_by_site: true}
    - name: Find the hosts that have the packages
      ansible.builtin.group_by:
        key: "zk_agent_{{ 'there' if zk_agent_is.installed else 'bare' }}"
      changed_when: false

- name: Change the members, if the inventory has others
  hosts: zk_agent
  any_errors_fatal: true
  become: true
  gather_facts: false
  tasks:
    - name: Set up the hosts that join, without a vote
      ansible.builtin.include_role: {name: zk_agent}
      when: "'zk_agent_joining' in group_names"
    - name: Change the members
      ansible.builtin.include_role: {name: zk_agent, tasks_from: resize}
      when: "'zk_agent_staying' in group_names"

- name: Set up the servers, one at a time unless all are new
  hosts: zk_agent
  serial: "{{ 1 if groups.zk_agent_there | default([]) else '100%' }}"
  any_errors_fatal: true
  become: true
  gather_facts: false
  roles:
    - role: zk_agent
      when: "'zk_agent_joining' not in group_names"

- name: Check the ensemble
  hosts: zk_agent
  gather_facts: false
  become: true
  tasks:
    - name: Wait until every server has caught up with the leader
      ansible.builtin.command: "zkctl -s 127.0.0.1:{{ zk_agent_client_port | default(2181) }} --timeout 120 wait --synced"
      changed_when: false
