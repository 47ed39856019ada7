# The group zk_agent is the ensemble. A member's id is its position in the list, unless it has a zk_agent_id. Ids must
# not change afterwards.
zk_agent:
  vars:
    zk_agent_debs:
      - "{{ inventory_dir }}/dist/zk-agent_0.5.0-1_amd64.deb"
      - "{{ inventory_dir }}/dist/zkctl_0.5.0-1_amd64.deb"
    zk_agent_config:
      snapCount: 100000
  hosts:
    zk1: {zk_agent_id: 1, zk_agent_address: 10.0.0.1}
    zk2: {zk_agent_id: 2, zk_agent_address: 10.0.0.2}
    zk3: {zk_agent_id: 3, zk_agent_address: 10.0.0.3}
