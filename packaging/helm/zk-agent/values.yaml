# Voters. An odd number: four survive no more failures than three. Change it by helm upgrade, not by kubectl scale.
# No pod restarts for it.
replicas: 3

image:
  # A published chart names the published image here. In a checkout, set this to where you have pushed your own build.
  repository: zk-agent
  # Default: the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# The name of a new ensemble, if this chart is a dependency of another chart. Default: the name of the release.
ensembleName: ""

clusterDomain: cluster.local

# Lines of zoo.cfg, as name: value.
config:
  tickTime: 2000
  initLimit: 10
  syncLimit: 5
  # A change of replicas needs mntr.
  4lw.commands.whitelist: srvr,mntr,ruok
  # A pod's DNS name may appear a little later than the pod.
  quorumListenOnAllIPs: true

# TLS. The secret has two files: a certificate with its key, and the CA's certificates. cert-manager creates it if the
# Certificate has additionalOutputFormats: [{type: CombinedPEM}]. New files are loaded without a restart.
tls:
  # The secret's name; without it there is no TLS.
  secret: ""
  # Use $(POD_NAME) in the name if each pod has its own certificate.
  certificate: tls-combined.pem
  ca: ca.crt
  # For clients; 0 for none.
  port: 2281
  # Whether clients have to show a certificate: need, want or none.
  clientAuth: need
  # Whether clients also reach port 2181, where they need no certificate. With a TLS port, you must set this to true or
  # false. With false and clientAuth need, the servers also reject anonymous requests there.
  plain: ""
  # TLS between servers: only, or "" for none. To switch a running ensemble without downtime, upgrade three times:
  # with accept, then dial, then only.
  quorum: ""

# Passwords, by SASL with DIGEST-MD5.
auth:
  # A Secret whose key users has lines name:password. A change is loaded without a restart.
  secret: ""
  # Whether clients without a password are let in too.
  optional: false
  # A Secret whose key password the servers log in to each other with. Only for a new ensemble.
  quorumSecret: ""

# A CronJob that writes checked backups of the first pod's data. It runs on that pod's node.
# On nodes that enforce SELinux, first set podSecurityContext.seLinuxOptions.level, unless OpenShift assigns it.
backup:
  # Such as "17 * * * *"; without it there is no CronJob.
  schedule: ""
  # An existing PersistentVolumeClaim for the backups, and how many it keeps.
  claim: ""
  keep: 7
  # Where rclone uploads each backup, such as s3:zk-backups/prod. The claim is then optional.
  remote: ""

# Fills a new ensemble from a backup. Only helm install reads this.
restore:
  # The PersistentVolumeClaim with the backup.
  claim: ""
  # A backup's file or folder on it. Default: the newest one of the CronJob.
  path: ""
  # Instead of a claim: an uploaded backup, such as s3:zk-backups/prod/zk-20260706T100101Z-700000003.
  remote: ""

# For backup.remote and restore.remote.
rclone:
  # An existing Secret with the key rclone.conf, which defines the remote and its credentials.
  secret: ""
  # A copy of rclone's own image. Default: rclone/rclone in the release that the chart is tested with.
  image: ""

# For Prometheus: a port named metrics, of the pods and the headless service. It serves only /metrics, without TLS.
metrics:
  enabled: false
  port: 7000
  # Who may connect, as peers of the NetworkPolicy. The default is all pods of the namespace. For another one:
  # [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: monitoring}}}]
  from:
    - podSelector: {}
  # For the Prometheus operator: a ServiceMonitor, a PrometheusRule with our alerts, and the labels by which it selects
  # both. The rules cover all ensembles of a Prometheus, so one release with them is enough.
  serviceMonitor: false
  rules: false
  labels: {}

data:
  size: 8Gi
  # Default: the cluster's storage class.
  storageClass: ""
# A separate volume for the log; faster if it is on another disk. Only for a new ensemble.
log:
  enabled: false
  size: 8Gi
  storageClass: ""

# The memory limit bounds the data: 1Gi holds about 620 MiB in large znodes, or 2.8 million znodes of 100 bytes, and
# 128Mi a tenth of that. Beyond it, writes that grow the tree are refused; deletes and sessions still work.
resources:
  requests: {cpu: 100m, memory: 128Mi}
  limits: {memory: 1Gi}

# Most pods that a voluntary eviction, such as a drain, takes down at a time. A quorum must stay.
maxUnavailable: 1

# Seconds that a stopping pod waits until it is safe to stop; and its total time to hand over, save its state and
# exit.
handOver: 30
terminationGracePeriod: 90

# Only pods with this label may connect to the client port, where the network enforces policies; {} for
# all pods of the namespace. The ports between servers are for servers only.
networkPolicy:
  enabled: true
  clients: {}
  # More clients, as peers of the NetworkPolicy. For another namespace:
  # [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: kafka}}}]
  from: []

# The Service for clients.
service:
  type: ClusterIP
  annotations: {}

# One server per node where there are enough; DoNotSchedule insists on it.
spread: ScheduleAnyway
# The same for zones; "" ignores them.
zoneSpread: ""

serviceAccountName: ""
nodeSelector: {}
tolerations: []
podAnnotations: {}
podLabels: {}
# The same for the pods that resize, back up, restore and test the ensemble, for example to keep a sidecar out of them.
jobPodAnnotations: {}
jobPodLabels: {}
affinity: {}
priorityClassName: ""

# Pods run as user and group 1000, and pass the Pod Security level restricted. These fields replace the chart's.
podSecurityContext: {}
securityContext: {}
# Leaves user and groups to the cluster, as OpenShift requires.
assignedUser: false

# Puts the admin socket into an emptyDir at /run/zk-agent, instead of /dev/shm. A drain then needs --delete-emptydir-data.
# Either true or false. With "", an upgrade keeps the location that the pods have, and a new release uses /dev/shm.
runVolume: ""

# More variables, volumes and mounts for the servers, as in a pod.
extraEnv: []
extraVolumes: []
extraVolumeMounts: []
