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

- name: Copy new certificates only
  ansible.builtin.include_tasks: tls.yml
  when: not zk_agent_changes
