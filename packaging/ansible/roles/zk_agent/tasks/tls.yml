# The servers check these files every ten seconds, so new ones need no restart.
- name: Certificates
  ansible.builtin.copy:
    src: "{{ item.file }}"
    dest: "/etc/zk-agent/{{ item.name }}"
    owner: root
    group: zk-agent
    mode: "0640"
  loop:
    - {file: "{{ zk_agent_tls_certificate }}", name: server.pem}
    - {file: "{{ zk_agent_tls_ca }}", name: ca.pem}
  when: zk_agent_tls_dir != ''
