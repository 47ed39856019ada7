"""A service registry. Each instance is an ephemeral znode, which is deleted when its session ends.

    python3 registry.py localhost:2181 watch
    python3 registry.py localhost:2181 register web1:8080
"""
import signal
import sys

from session import connect

PATH = "/examples/python/registry"

zk = connect(sys.argv[1])
zk.ensure_path(PATH)
if sys.argv[2] == "register":
    # With the sequence number, a restarted instance does not collide with its old znode.
    zk.create(f"{PATH}/{sys.argv[3]}@", ephemeral=True, sequence=True)
    print(f"registered {sys.argv[3]}")
else:

    @zk.ChildrenWatch(PATH)
    def on_change(children):
        addresses = sorted({child.split("@")[0] for child in children})
        print(f"instances: [{', '.join(addresses)}]")


signal.pause()
