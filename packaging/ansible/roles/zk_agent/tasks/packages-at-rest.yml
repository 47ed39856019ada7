# Installs beside a running zookeeper. Our units must not start, now or at the next boot: they would stop it.
- name: Install without starting
  when: zk_agent_new_packages
  block:
    - name: Keep the units from starting
      ansible.builtin.file:
        src: /dev/null
        dest: "/run/systemd/system/{{ item }}"
        state: link
      loop: [zk-agent.service, zk-agent.socket]
    - name: Install
      ansible.builtin.include_tasks: packages.yml
  always:
    - name: Unmask the units
      ansible.builtin.file:
        path: "/run/systemd/system/{{ item }}"
        state: absent
      loop: [zk-agent.service, zk-agent.socket]
    - name: Disable the service
      ansible.builtin.systemd: {name: zk-agent.service, enabled: false, daemon_reload: true}
