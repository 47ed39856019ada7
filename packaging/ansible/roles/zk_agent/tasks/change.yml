# Checked here and not in prepare.yml: other members have been restarted since.
- name: Wait until it is safe to upgrade the server
  ansible.builtin.shell: |
    case $(zkctl -s 127.0.0.1:{{ zk_agent_is.port }} --timeout 5 srvr 2> /dev/null | sed -n 's/^Mode: //p') in
        '' | standalone) echo no member that serves ;;
        {% if zk_agent_new_packages %}
        *) zkctl -s 127.0.0.1:{{ zk_agent_is.port }} safe-to-stop --wait {{ zk_agent_wait }} ;;
        {% endif %}
    esac
  register: zk_agent_asked
  changed_when: false

- name: Packages
  ansible.builtin.include_tasks: packages.yml
  when: zk_agent_new_packages

# The settings refer to these files.
- name: TLS
  ansible.builtin.include_tasks: tls.yml

# The unit would create the default directory at its first start, but myid must be written before that.
- name: Create the data and log directories
  ansible.builtin.file: {path: "{{ item }}", state: directory, owner: zk-agent, group: zk-agent, mode: "0750"}
  loop: "{{ zk_agent_new_dirs | union([zk_agent_data_dir] if zk_agent_new_id else []) }}"

- name: Let the service use custom directories
  ansible.builtin.include_tasks: directories.yml
  when: zk_agent_new_dirs | length > 0

- name: Write myid
  ansible.builtin.copy:
    dest: "{{ zk_agent_data_dir }}/myid"
    content: "{{ zk_agent_id }}\n"
    mode: "0644"
  when: zk_agent_new_id

- name: Settings
  vars:
    has_secret: "{{ zk_agent_config | select('search', '(?i)pass?w|passphrase|superDigest') | list | length > 0 }}"
  ansible.builtin.template:
    src: zoo.cfg.j2
    dest: /etc/zk-agent/zoo.cfg
    group: "{{ 'zk-agent' if has_secret else omit }}"
    mode: "{{ '0640' if has_secret else '0644' }}"
    backup: "{{ zk_agent_is.migrated != '' and not zk_agent_manages_config }}"
    validate: zk-agent check-config %s
  register: zk_agent_settings
  when: zk_agent_new_config

# The package restarts a running server itself, unless that was not safe.
- name: Check for a pending restart
  ansible.builtin.stat: {path: /run/zk-agent-restart-required, get_checksum: false}
  register: zk_agent_waits
  when: zk_agent_new_packages or zk_agent_is.waits != ''

- name: Decide whether to restart
  ansible.builtin.set_fact:
    zk_agent_serves: "{{ 'no member that serves' not in zk_agent_asked.stdout }}"
    zk_agent_restarts: "{{ zk_agent_settings is changed or zk_agent_waits.stat.exists | default(false) }}"

# The package also postpones a restart if the new version refuses the configuration.
- name: Check the configuration before a restart
  ansible.builtin.command: /usr/lib/zk-agent/check-unit-config zk-agent.service
  register: zk_agent_checked
  failed_when: zk_agent_checked.rc == 78
  changed_when: false
  when: zk_agent_restarts

- name: Wait until it is safe to stop the server
  ansible.builtin.command: "zkctl -s 127.0.0.1:{{ zk_agent_is.port }} safe-to-stop --wait {{ zk_agent_wait }}"
  register: zk_agent_stop_check
  changed_when: false
  failed_when: false
  when: zk_agent_serves and zk_agent_restarts

# Otherwise the next run would find the file up to date, and would never restart the server.
- name: Restore the settings that the server is running with
  ansible.builtin.copy:
    content: "{{ zk_agent_is.settings | b64decode }}"
    dest: /etc/zk-agent/zoo.cfg
    group: zk-agent
    mode: "0640"
  no_log: true
  when: zk_agent_stop_check.rc | default(0) != 0 and zk_agent_settings is changed

- name: Refuse an unsafe restart
  ansible.builtin.fail:
    msg: "{{ zk_agent_stop_check.stderr | default(zk_agent_stop_check.msg, true) }}"
  when: zk_agent_stop_check.rc | default(0) != 0

# A new member listens on another address, so systemd must not keep the old socket.
- name: Stop a server that was not a member yet
  ansible.builtin.systemd: {name: zk-agent, state: stopped}
  when: zk_agent_has_unit and zk_agent_restarts and not zk_agent_serves

- name: Start the server
  ansible.builtin.systemd:
    name: zk-agent
    state: "{{ 'restarted' if zk_agent_serves and zk_agent_restarts else 'started' }}"
    enabled: true
  when:
    - zk_agent_has_unit
    - zk_agent_restarts or not zk_agent_serves or zk_agent_is.unit != 'active enabled'

# A new ensemble has no quorum until a majority is started.
- name: Wait until the server has caught up
  ansible.builtin.command: "zkctl -s 127.0.0.1:{{ zk_agent_client_port }} --timeout {{ zk_agent_wait }} wait --synced"
  changed_when: false
  when: zk_agent_serves
