#cloud-config
# One member of an ensemble of three on a fresh Debian machine; the same text for all three, which are
# called zk1, zk2 and zk3 and know each other by these names.
#
# The packages come from a repository of your own: there is none of the project's yet. Replace its address, and
# replace the key with the contents of its zk-agent.asc.
apt:
  sources:
    zk-agent.list:
      source: "deb [signed-by=$KEY_FILE] https://packages.example/apt stable main"
      key: |
        -----BEGIN PGP PUBLIC KEY BLOCK-----
        ...
        -----END PGP PUBLIC KEY BLOCK-----
package_update: true
packages:
  - zk-agent
  - zkctl
runcmd:
  - [systemctl, enable, zk-agent]
  # Each host finds its id by its name. The quorum forms when the last one has started.
  - [zkctl, cluster, init, zk1, zk2, zk3]
  - [zkctl, --timeout, "600", wait, --quorum]
final_message: "this host is a member: zkctl cluster status"
