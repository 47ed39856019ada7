"""Leader election. Run it with several names, and kill the leader: the next candidate takes over.

    python3 election.py localhost:2181 ann
"""
import sys

from session import connect

servers, name = sys.argv[1:]


def lead():
    print(f"{name} leads; press Enter to resign")
    sys.stdin.readline()


zk = connect(servers, exclusive=True)
print(f"{name} is a candidate")
zk.Election("/examples/python/election", name).run(lead)
print(f"{name} has resigned")
