# Installs beside a running ZooKeeper.
- name: Install
  ansible.builtin.include_tasks: packages.yml
  when: zk_agent_new_packages

# A server that was started by mistake retries the port every second, and would take it as soon as ZooKeeper stops.
- name: Keep an empty zk-agent off ZooKeeper's port
  ansible.builtin.systemd: {name: "{{ item }}", state: stopped, enabled: false}
  loop: [zk-agent.socket, zk-agent.service]
  when: zk_agent_has_unit and zk_agent_is.migrated == ''
