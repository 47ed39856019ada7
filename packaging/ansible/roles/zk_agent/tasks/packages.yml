# Installs or upgrades, from files or from the repositories of the host.
- name: Packages from files, Debian
  ansible.builtin.command:
    cmd: >-
      apt-get install -y -q --no-install-recommends --allow-downgrades
      -o Dpkg::Options::=--force-confdef -o Dpkg::Options::=--force-confold
      {{ zk_agent_cached | map('quote') | join(' ') }}
  environment: {DEBIAN_FRONTEND: noninteractive}
  register: zk_agent_apt
  changed_when: "'0 upgraded, 0 newly installed, 0 to remove' not in zk_agent_apt.stdout"
  when: zk_agent_debs | length > 0

- name: Packages from files, RPM
  ansible.builtin.dnf:
    name: "{{ zk_agent_cached }}"
    disable_gpg_check: true
    allow_downgrade: true
  when: zk_agent_rpms | length > 0

- name: Packages from a repository
  ansible.builtin.package:
    name: [zk-agent, zkctl]
    state: "{{ zk_agent_package_state }}"
  when: zk_agent_files | length == 0
