# Three servers as a StatefulSet: kubectl apply -f zk-agent.yaml
# Rendered from packaging/helm/zk-agent, where the reasons stand, by
# tests/hosts/deploy/kubernetes.sh --write. In another namespace than default change the ConfigMap.
# docs/guides/run-on-kubernetes.md describes how to change the number of servers.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: zk
  labels:
    app.kubernetes.io/name: zk-agent
    app.kubernetes.io/instance: zk
    app.kubernetes.io/version: 0.5.0
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: zk-agent
      app.kubernetes.io/instance: zk
  policyTypes:
  - Ingress
  ingress:
  - from:
    - podSelector:
        matchLabels: {}
    ports:
    - protocol: TCP
      port: 2181
  - from:
    - podSelector:
        matchLabels:
          app.kubernetes.io/name: zk-agent
          app.kubernetes.io/instance: zk
    ports:
    - protocol: TCP
      port: 2181
    - protocol: TCP
      port: 2888
    - protocol: TCP
      port: 3888
  - from:
    - podSelector:
        matchLabels:
          app.kubernetes.io/name: zk-agent-job
          app.kubernetes.io/instance: zk
    ports:
    - protocol: TCP
      port: 2181
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: zk
  labels:
    app.kubernetes.io/name: zk-agent
    app.kubernetes.io/instance: zk
    app.kubernetes.io/version: 0.5.0
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: zk-agent
      app.kubernetes.io/instance: zk
---
apiVersion: v1
kind: Service
metadata:
  name: zk-headless
  labels:
    app.kubernetes.io/name: zk-agent
    app.kubernetes.io/instance: zk
    app.kubernetes.io/version: 0.5.0
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: zk-agent
    app.kubernetes.io/instance: zk
  ports:
  - name: client
    port: 2181
    targetPort: client
  - name: quorum
    port: 2888
    targetPort: quorum
  - name: election
    port: 3888
    targetPort: election
---
apiVersion: v1
kind: Service
metadata:
  name: zk
  labels:
    app.kubernetes.io/name: zk-agent
    app.kubernetes.io/instance: zk
    app.kubernetes.io/version: 0.5.0
spec:
  type: ClusterIP
  selector:
    app.kubernetes.io/name: zk-agent
    app.kubernetes.io/instance: zk
  ports:
  - name: client
    port: 2181
    targetPort: client
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: zk
  labels:
    app.kubernetes.io/name: zk-agent
    app.kubernetes.io/instance: zk
    app.kubernetes.io/version: 0.5.0
spec:
  replicas: 3
  serviceName: zk-headless
  podManagementPolicy: Parallel
  updateStrategy:
    type: RollingUpdate
  minReadySeconds: 5
  selector:
    matchLabels:
      app.kubernetes.io/name: zk-agent
      app.kubernetes.io/instance: zk
  template:
    metadata:
      labels:
        app.kubernetes.io/instance: zk
        app.kubernetes.io/name: zk-agent
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 1000
        runAsNonRoot: true
        runAsUser: 1000
        seccompProfile:
          type: RuntimeDefault
      terminationGracePeriodSeconds: 90
      topologySpreadConstraints:
      - maxSkew: 1
        topologyKey: kubernetes.io/hostname
        whenUnsatisfiable: ScheduleAnyway
        labelSelector:
          matchLabels:
            app.kubernetes.io/name: zk-agent
            app.kubernetes.io/instance: zk
      containers:
      - name: zk-agent
        image: zk-agent:0.5.0
        imagePullPolicy: IfNotPresent
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        env:
        - name: ZOO_SERVERS
          value: '@/servers/list'
        - name: ZOO_CFG_EXTRA
          value: 4lw.commands.whitelist=srvr,mntr,ruok initLimit=10 quorumListenOnAllIPs=true syncLimit=5 tickTime=2000
        - name: RUNTIME_DIRECTORY
          value: /dev/shm
        - name: ZKCTL_ADMIN
          value: /dev/shm/admin.sock
        - name: ZOO_DATA_LOG_DIR
          value: /data
        ports:
        - name: client
          containerPort: 2181
        - name: quorum
          containerPort: 2888
        - name: election
          containerPort: 3888
        startupProbe:
          exec:
            command:
            - zkctl
            - health
            - --admin
            - /dev/shm/admin.sock
            - --alive
            - --timeout
            - '4'
          periodSeconds: 2
          timeoutSeconds: 5
          failureThreshold: 150
        livenessProbe:
          exec:
            command:
            - zkctl
            - health
            - --admin
            - /dev/shm/admin.sock
            - --alive
            - --timeout
            - '8'
          periodSeconds: 10
          timeoutSeconds: 9
          failureThreshold: 3
        readinessProbe:
          exec:
            command:
            - zkctl
            - health
            - --admin
            - /dev/shm/admin.sock
            - --timeout
            - '4'
          periodSeconds: 5
          timeoutSeconds: 5
          failureThreshold: 2
        lifecycle:
          preStop:
            exec:
              command:
              - zkctl
              - safe-to-stop
              - --wait
              - '30'
        resources:
          limits:
            memory: 1Gi
          requests:
            cpu: 100m
            memory: 128Mi
        volumeMounts:
        - name: data
          mountPath: /data
        - name: servers
          mountPath: /servers
          readOnly: true
      volumes:
      - name: servers
        configMap:
          name: zk-servers
  volumeClaimTemplates:
  - apiVersion: v1
    kind: PersistentVolumeClaim
    metadata:
      name: data
    spec:
      accessModes:
      - ReadWriteOnce
      resources:
        requests:
          storage: 8Gi
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: zk-servers
  labels:
    app.kubernetes.io/name: zk-agent
    app.kubernetes.io/instance: zk
    app.kubernetes.io/version: 0.5.0
data:
  list: 'server.1=zk-0.zk-headless.default.svc.cluster.local:2888:3888;2181

    server.2=zk-1.zk-headless.default.svc.cluster.local:2888:3888;2181

    server.3=zk-2.zk-headless.default.svc.cluster.local:2888:3888;2181

    '
