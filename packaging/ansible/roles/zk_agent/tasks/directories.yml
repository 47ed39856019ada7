# Lets the server use data and log directories outside /var/lib/zk-agent.
- name: Create the directory for drop-ins
  ansible.builtin.file: {path: /etc/systemd/system/zk-agent.service.d, state: directory, mode: "0755"}

- name: Make the service wait for the directories, and let it write to them
  ansible.builtin.copy:
    dest: /etc/systemd/system/zk-agent.service.d/ansible-directories.conf
    content: |
      {% for directory in zk_agent_custom_dirs | map('replace', '%', '%%') | map('quote') %}
      [Unit]
      RequiresMountsFor={{ directory }}
      [Service]
      ReadWritePaths={{ directory }}
      {% endfor %}
    mode: "0644"

- name: Load the drop-in
  ansible.builtin.systemd: {daemon_reload: true}
