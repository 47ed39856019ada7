# Inspects the host and copies the package files into a cache. The server is not affected, so this may run on all
# hosts at once. It is usually one command, because each task costs a connection and an interpreter.
- name: Read the state of the host
  ansible.builtin.shell: |
    exec 2> /dev/null
    {% if ansible_facts.pkg_mgr == 'apt' %}
    installed() { dpkg-query -W -f '${db:Status-Status} ${Package}=${Version}\n' zk-agent zkctl | sed -n 's/^installed //p'; }
    version() { dpkg-deb -W --showformat='${Package}=${Version}\n' "$@"; }
    {% else %}
    installed() { rpm -q --qf '%{NAME}=%{VERSION}-%{RELEASE}\n' zk-agent zkctl | grep =; }
    version() { rpm -qp --qf '%{NAME}=%{VERSION}-%{RELEASE}\n' "$@"; }
    {% endif %}
    ask() { zkctl -s "127.0.0.1:$port" --timeout 5 "$@"; }
    # If the inventory changes the client port, a member still listens on the one in its file.
    previous=$(sed -En 's/^server[.]{{ zk_agent_id }}=.*;([0-9]+)$/\1/p' /etc/zk-agent/zoo.cfg | tail -n 1)
    for port in $previous {{ zk_agent_client_port }}; do
        mode=$(ask srvr | sed -n 's/^Mode: //p')
        [ -z "$mode" ] && [ "$port" != {{ zk_agent_client_port }} ] || break
    done
    echo port "$port"
    echo mode "$mode"
    echo znodes "$(ask srvr | awk '/^Node count:/ { print $3 - 5 }')"
    echo id "$(ask word self | sed -n 's/^Id: //p')"
    case $mode in
        '' | standalone) echo members ;;
        *) echo members "$(ask members | cut -f 1-3 | tr '\t' = | xargs)" ;;
    esac
    echo listed "$(zk-agent check-config /etc/zk-agent/zoo.cfg |
        sed -En 's/^server[.]([0-9]+)=(.*):(participant|observer).*/\1=\3=\2/p' | xargs)"
    echo unit "$(systemctl is-active zk-agent.service) $(systemctl is-enabled zk-agent.service)"
    other_server() {
        ! systemctl is-active --quiet zk-agent.service zk-agent.socket > /dev/null || return
        for file in $(grep -lE 'zookeeper[.]server[.](quorum[.]QuorumPeerMain|ZooKeeperServerMain)' /proc/[0-9]*/cmdline); do
            # A container with its own network does not compete for the ports.
            [ "${file%cmdline}ns/net" -ef /proc/self/ns/net ] && echo ZooKeeper runs && return
        done
        # While zk-agent starts or restarts, it or systemd holds the port.
        systemctl show -p MainPID -p NFileDescriptorStore --value zk-agent.service | grep -q '^[1-9]' && return
        # 0A is the state of a listening socket.
        grep -q ":$(printf %04X {{ zk_agent_client_port }}) 0*:0000 0A " /proc/net/tcp /proc/net/tcp6 &&
            echo another program listens on port {{ zk_agent_client_port }}
    }
    echo other "$(other_server)"
    echo migrated "$(cat /etc/zk-agent/zoo.cfg.migrated-from)"
    echo waits "$(ls /run/zk-agent-restart-required)"
    echo installed $(installed)
    echo settings "$(base64 -w 0 /etc/zk-agent/zoo.cfg)"
    echo myid "$(cat '{{ zk_agent_data_dir }}/myid')"
    {% if zk_agent_files %}
    cd /var/cache/zk-agent && echo wanted $(version {{ zk_agent_cached | map('quote') | join(' ') }})
    echo sums $(sha256sum {{ zk_agent_cached | map('quote') | join(' ') }} | cut -d' ' -f1)
    {% endif %}
    echo end .
  register: zk_agent_said
  changed_when: false
  check_mode: false

- name: Parse the state
  ansible.builtin.set_fact:
    zk_agent_is: "{{ {'wanted': '', 'sums': ''} | combine(dict(zk_agent_said.stdout_lines | map('regex_replace', '^(\\S+)$', '\\1 ') | map('split', ' ', 1))) }}"
    zk_agent_sums: >-
      {{ lookup('ansible.builtin.pipe', 'sha256sum ' ~ zk_agent_files | map('quote') | join(' '))
         | regex_findall('(?m)^[0-9a-f]{64}') | join(' ') if zk_agent_files else '' }}

- name: Inspect the files that zoo.cfg names
  ansible.builtin.shell: |
    exec 2> /dev/null
    echo "stored=$(ls -d {{ (zk_agent_current_data_dir ~ '/zk-agent') | quote }})"
    echo "dynamic=$(base64 -w 0 {{ zk_agent_current.dynamicConfigFile | default('/dev/null', true) | quote }})"
  register: zk_agent_named_said
  changed_when: false
  check_mode: false
  when: zk_agent_is.znodes == '' or 'dynamicConfigFile' in zk_agent_current

- name: The folder of package files
  ansible.builtin.file: {path: /var/cache/zk-agent, state: directory, mode: "0755"}
  when: zk_agent_files | length > 0 and zk_agent_is.sums != zk_agent_sums

- name: Package files
  ansible.builtin.copy:
    src: "{{ item }}"
    dest: "/var/cache/zk-agent/"
    mode: "0644"
  loop: "{{ zk_agent_files }}"
  register: zk_agent_copied
  when: zk_agent_is.sums != zk_agent_sums
