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

# A new host needs the list that the inventory names. On the others, zkctl ensemble revoke keeps it up to date.
- name: Revocation list
  ansible.builtin.copy:
    src: "{{ zk_agent_tls_dir }}/revoked.crl"
    dest: /etc/zk-agent/revoked.crl
    force: false
    owner: root
    group: zk-agent
    mode: "0640"
  when:
    - zk_agent_tls_dir != '' and zk_agent_is.listed == ''
    - "'/etc/zk-agent/revoked.crl' in zk_agent_config.values()"
    - (zk_agent_tls_dir ~ '/revoked.crl') is file
