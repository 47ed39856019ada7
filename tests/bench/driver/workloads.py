"""The names of the application workloads, in the order in which jobs/jobs.go runs them."""

# The geometric mean and the chart cover these workloads.
COMPARED_WORKLOADS = (
    "single read",
    "sync and read",
    "single write",
    "create of an existing znode",
    "Kafka controller pattern",
    "list of 10,000",
    "30 writers",
    "lock among 30",
    "write of 10 KB",
    "write of 500 KB",
    "read of 500 KB",
)
LINEARIZABLE_WORKLOADS = (*COMPARED_WORKLOADS, "100 reads in flight")
ALL_WORKLOADS = (*LINEARIZABLE_WORKLOADS, "services watch each other")
TLS_WORKLOADS = ("single read", "single write", "30 writers", "read of 500 KB")
KAFKA_WARMUP_WORKLOADS = ("single read", "single write", "Kafka controller pattern")
# The null servers cannot run these workloads.
STATEFUL_WORKLOADS = ("create of an existing znode", "list of 10,000", "lock among 30", "services watch each other")
