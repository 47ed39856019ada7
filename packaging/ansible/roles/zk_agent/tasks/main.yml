# Sets up one server; the play should take one host at a time. The play may already have inspected all hosts.
- name: Inspect the host
  when: zk_agent_is is not defined
  block:
    - name: Inspect the host and copy the package files
      ansible.builtin.include_tasks: prepare.yml
    - name: Refuse unsafe changes
      ansible.builtin.include_tasks: refuse.yml

- name: Apply the changes
  ansible.builtin.include_tasks: change.yml
  when: zk_agent_changes

# The comment changes no setting, so an unchanged run still reports no change.
- name: Record the inventory's protections in a file from release 0.3.0
  ansible.builtin.lineinfile:
    path: /etc/zk-agent/zoo.cfg
    line: "{{ zk_agent_inventory_settings | zk_agent_protection_record }}"
    insertafter: "^# Made by ansible"
  changed_when: false
  when: zk_agent_is.settings | b64decode == zk_agent_config_without_record

- name: Copy new certificates only
  ansible.builtin.include_tasks: tls.yml
  when: not zk_agent_changes
