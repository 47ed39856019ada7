"""A lock. Run it twice: the second process waits for the first.

    python3 lock.py localhost:2181
"""
import sys

from session import connect

zk = connect(sys.argv[1], exclusive=True)
print("waiting for the lock")
with zk.Lock("/examples/python/lock"):
    print("holding the lock; press Enter to release it")
    sys.stdin.readline()
print("released")
