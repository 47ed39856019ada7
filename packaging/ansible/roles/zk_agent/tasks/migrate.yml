- name: Wait until it is safe to stop the server, then migrate it
  ansible.builtin.shell: |
    set -e
    zkctl -s 127.0.0.1:{{ zk_agent_client_port }} safe-to-stop --wait {{ zk_agent_wait }}
    zkctl migrate from-zookeeper --yes
    zkctl -s 127.0.0.1:{{ zk_agent_client_port }} --timeout {{ zk_agent_wait }} wait --synced
  args:
    executable: /bin/bash
