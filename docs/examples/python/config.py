"""A configuration that follows its znode. Change it with zkctl while this runs.

    python3 config.py localhost:2181
    zkctl create -p /examples/python/config blue
"""
import signal
import sys

from session import connect

zk = connect(sys.argv[1])


@zk.DataWatch("/examples/python/config")
def on_change(data, stat):
    print("config is not set" if stat is None else f"config: {(data or b'').decode()}")


signal.pause()
