# Full paths of package files on the Ansible controller; if empty, the hosts' repositories are used.
zk_agent_debs: []
zk_agent_rpms: []
zk_agent_package_state: present

# The ensemble.
zk_agent_group: zk_agent
# The address at which the other members reach this host.
zk_agent_address: "{{ ansible_facts.default_ipv4.address | default(inventory_hostname) }}"
# The member's id.
zk_agent_id: "{{ groups[zk_agent_group].index(inventory_hostname) + 1 }}"
# An observer has no vote.
zk_agent_observer: false

zk_agent_client_port: 2181
zk_agent_quorum_port: 2888
zk_agent_election_port: 3888
zk_agent_data_dir: /var/lib/zk-agent
zk_agent_tick_time: 2000
zk_agent_init_limit: 10
zk_agent_sync_limit: 5
zk_agent_4lw: srvr,mntr,ruok
# More lines of zoo.cfg, as name: value.
zk_agent_config: {}

# The folder of `zkctl tls init HOST..` on the Ansible controller; if empty, TLS is off. The next run copies new files
# to the hosts, and the servers load them without a restart.
zk_agent_tls_dir: ""
# This host's certificate with its key, which names zk_agent_address, and the certificate of the CA.
zk_agent_tls_certificate: "{{ zk_agent_tls_dir }}/{{ inventory_hostname }}.pem"
zk_agent_tls_ca: "{{ zk_agent_tls_dir }}/ca.pem"
# The TLS port for clients; 0 for none. With this port, the plaintext port listens only on 127.0.0.1, unless
# zk_agent_config sets clientPortAddress.
zk_agent_tls_port: 2281
# Whether clients have to show a certificate: need, want or none.
zk_agent_tls_client_auth: need
# TLS between servers: only, or '' for none. To switch a running ensemble without downtime, run three times: with
# accept, then dial, then only.
zk_agent_tls_quorum: "{{ 'only' if zk_agent_tls_dir else '' }}"

# Seconds to wait until a host is safe to stop, and until it has caught up.
zk_agent_wait: 120
