"""A queue that workers share. The job of a worker that dies goes to another worker.

    python3 work_queue.py localhost:2181 work
    python3 work_queue.py localhost:2181 put first second third

The file is not named queue.py, which would hide a module of the standard library.
"""
import sys

from session import connect

servers, command, *jobs = sys.argv[1:]
queue = connect(servers).LockingQueue("/examples/python/queue")
if command == "put":
    queue.put_all([job.encode() for job in jobs])
else:
    print("waiting for jobs")
    while True:
        job = queue.get()
        print(f"working on {job.decode()}")
        # Only now is the job removed.
        queue.consume()
