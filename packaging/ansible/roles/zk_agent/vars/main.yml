# Derived from the facts of prepare.yml; do not set these.
zk_agent_files: "{{ zk_agent_debs + zk_agent_rpms }}"
zk_agent_cached: "{{ zk_agent_files | map('basename') | map('regex_replace', '^', '/var/cache/zk-agent/') | list }}"
# Files that were just copied count as new: their version has not been read.
zk_agent_new_packages: >-
  {{ zk_agent_is.installed.split() | length < 2 or zk_agent_package_state == 'latest' or zk_agent_copied is changed
     or zk_agent_is.wanted.split() | difference(zk_agent_is.installed.split()) | length > 0 }}
zk_agent_inventory_settings: "{{ lookup('ansible.builtin.template', 'settings.j2') }}"
zk_agent_new_config: "{{ zk_agent_is.settings | b64decode != lookup('ansible.builtin.template', 'zoo.cfg.j2') }}"
# With --check, a bare host does not get the packages.
zk_agent_has_unit: "{{ not ansible_check_mode or 'zk-agent=' in zk_agent_is.installed }}"
zk_agent_new_id: "{{ groups[zk_agent_group] | length > 1 and zk_agent_is.myid != zk_agent_id | string }}"
zk_agent_changes: >-
  {{ zk_agent_new_packages or zk_agent_new_config or zk_agent_new_id or zk_agent_is.waits != ''
     or zk_agent_is.unit != 'active enabled' }}
zk_agent_list: "{{ lookup('ansible.builtin.template', 'list.j2') }}"
# The members as ID=ROLE.
zk_agent_wanted: >-
  {{ zk_agent_list | regex_findall('(?m)^server[.]([0-9]+)=.*:(participant|observer);') | map('join', '=') | sort }}
zk_agent_all: >-
  {{ groups[zk_agent_group] | map('extract', hostvars) | selectattr('zk_agent_is', 'defined')
     | map(attribute='zk_agent_is') | list }}
zk_agent_serving: "{{ zk_agent_all | selectattr('mode', 'in', ['leader', 'follower', 'observer']) | list }}"
# The members in force as ID=ROLE=ADDRESS; without a quorum, those of a file.
zk_agent_now: >-
  {{ (((zk_agent_serving | map(attribute='members') | list) + (zk_agent_all | map(attribute='listed') | list))
      | select | first | default('')).split() }}
zk_agent_resizes: >-
  {{ zk_agent_now | length > 0 and zk_agent_now | map('regex_replace', '=[^=]*$', '') | sort != zk_agent_wanted }}
# The settings in the host's zoo.cfg. The guards cannot use check-config, because they must also work on a file that it
# rejects, for example because a key store is missing.
zk_agent_current: "{{ zk_agent_is.settings | b64decode | zk_agent_properties }}"
zk_agent_current_with_members: "{{ zk_agent_current | combine(zk_agent_named_files.dynamic | b64decode | zk_agent_properties) }}"
zk_agent_own_line: "{{ zk_agent_current_with_members['server.' ~ zk_agent_id] | default('') }}"
zk_agent_has_plaintext_port: >-
  {{ 'clientPort' in zk_agent_current or ';' in zk_agent_current_with_members | dict2items
     | selectattr('key', 'match', 'server[.]') | map(attribute='value') | join(' ') }}
zk_agent_current_data_dir: "{{ zk_agent_current.dataDir | default('') }}"
zk_agent_current_log_dir: "{{ zk_agent_current.dataLogDir | default('') }}"
# `stored` is the server's directory if it exists, and `dynamic` is the encoded dynamic configuration file.
zk_agent_named_files: "{{ zk_agent_named_said.stdout | default('stored=\ndynamic=') | zk_agent_properties }}"
# The address and the client port in this host's line, in the inventory and in the host's zoo.cfg.
zk_agent_line_parts: "^(.*):(?:participant|observer);(.*)$"
zk_agent_wanted_line: "{{ (zk_agent_list | zk_agent_properties)['server.' ~ zk_agent_id] | regex_findall(zk_agent_line_parts) }}"
zk_agent_current_line: "{{ zk_agent_current.get('server.' ~ zk_agent_id, '') | regex_findall(zk_agent_line_parts) }}"
zk_agent_manages_config: "{{ (zk_agent_is.settings | b64decode).startswith('# Made by ansible.') }}"
# The data and log directories that the packaged unit cannot write to.
zk_agent_custom_dirs: >-
  {{ [zk_agent_data_dir, zk_agent_config.dataLogDir | default('')] | select('match', '/')
     | reject('match', '/var/lib/zk-agent(/|$)') | list }}
zk_agent_new_dirs: "{{ zk_agent_custom_dirs | difference([zk_agent_current_data_dir, zk_agent_current_log_dir]) }}"
