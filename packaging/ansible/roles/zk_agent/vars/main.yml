# Derived from the facts of prepare.yml; do not set these.
zk_agent_files: "{{ zk_agent_debs + zk_agent_rpms }}"
zk_agent_cached: "{{ zk_agent_files | map('basename') | map('regex_replace', '^', '/var/cache/zk-agent/') | list }}"
# Files that were just copied count as new: their version has not been read.
zk_agent_new_packages: >-
  {{ zk_agent_is.installed.split() | length < 2 or zk_agent_package_state == 'latest' or zk_agent_copied is changed
     or zk_agent_is.wanted.split() | difference(zk_agent_is.installed.split()) | length > 0 }}
zk_agent_new_config: "{{ zk_agent_is.settings | b64decode != lookup('ansible.builtin.template', 'zoo.cfg.j2') }}"
zk_agent_new_id: "{{ groups[zk_agent_group] | length > 1 and zk_agent_is.myid != zk_agent_id | string }}"
zk_agent_changes: >-
  {{ zk_agent_new_packages or zk_agent_new_config or zk_agent_new_id or zk_agent_is.waits != ''
     or zk_agent_is.unit != 'active enabled' }}
