# A cluster of three nodes for Kubernetes. Replace the name of the image by the name in your registry.
#
# The pods only start when a Secret says who may call them. For example, these commands serve the network of the pods without
# a login. src/guide/helm.md says how to enable authentication.
#
#   kubectl create secret generic nacre --from-literal=NACRE_AUTH_ANONYMOUS_FROM=10.244.0.0/16
#   kubectl apply --filename conf/kubernetes.yaml
#
# Applications in the same namespace use the address nacre:8848. Clients of Nacos 2.x and 3.x also use port 9848, which they
# find by themselves.
#
# Running nodes notice a change of cluster.conf within two minutes. To add nodes, add them there and increase the number of
# replicas. To remove nodes, first remove them there, and decrease the number some minutes later.
#
# conf/render-manifest makes this file from the Helm chart in conf/chart.

# Lets an administrator drain a machine only while the other nodes are running.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: nacre
  labels:
    app.kubernetes.io/name: nacre
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: nacre
---
# The configuration. It appears in each pod as the folder conf/.
apiVersion: v1
kind: ConfigMap
metadata:
  name: nacre
  labels:
    app.kubernetes.io/name: nacre
data:
  cluster.conf: |
    nacre-0.nacre-nodes:8848
    nacre-1.nacre-nodes:8848
    nacre-2.nacre-nodes:8848
  application.properties: |
    nacre.store.durability=synced
---
# The address for applications. It leads to the nodes that are ready. A node knows a gRPC client by its connection, on
# either port. So both ports tell a service mesh to forward whole connections, and not single requests.
apiVersion: v1
kind: Service
metadata:
  name: nacre
  labels:
    app.kubernetes.io/name: nacre
  annotations:
    config.linkerd.io/opaque-ports: 8848,9848
spec:
  selector:
    app.kubernetes.io/name: nacre
  ports:
    - name: http
      port: 8848
      targetPort: http
      appProtocol: tcp
    - name: grpc
      port: 9848
      targetPort: grpc
      appProtocol: tcp
---
# Gives each pod a name, by which the other nodes find it. A new cluster becomes ready only after its nodes have found each
# other, so the names must exist before that.
apiVersion: v1
kind: Service
metadata:
  name: nacre-nodes
  labels:
    app.kubernetes.io/name: nacre
    app.kubernetes.io/component: nodes
  annotations:
    config.linkerd.io/opaque-ports: 8848,9848
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: nacre
  ports:
    - name: http
      port: 8848
      targetPort: http
      appProtocol: tcp
    - name: grpc
      port: 9848
      targetPort: grpc
      appProtocol: tcp
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: nacre
  labels:
    app.kubernetes.io/name: nacre
spec:
  serviceName: nacre-nodes
  replicas: 3
  # The first member isn't ready before the others have started, so start all of them together. Updates still replace one
  # pod after the other.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app.kubernetes.io/name: nacre
  template:
    metadata:
      labels:
        app.kubernetes.io/name: nacre
      annotations:
        config.linkerd.io/opaque-ports: 8848,9848
    spec:
      # nacre doesn't use the Kubernetes API, nor the environment variables that describe Services.
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        fsGroup: 8848
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 8848
        runAsNonRoot: true
        runAsUser: 8848
        seccompProfile:
          type: RuntimeDefault
      # Puts the nodes on different machines if possible.
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: nacre
      containers:
        - name: nacre
          image: registry.example/nacre:0.9.0
          # Passwords and keys belong in these Secrets. Their keys are environment variables, such as
          # NACRE_AUTH_ADMIN_PASSWORD. The later Secret wins.
          envFrom:
            # This one is for NACRE_SECRETS_KEY. You create it, so that no upgrade or removal of these objects can lose the key.
            - secretRef:
                name: nacre-secrets-key
                optional: true
            - secretRef:
                name: nacre-members
                optional: true
            - secretRef:
                name: nacre
                optional: true
          ports:
            - name: http
              containerPort: 8848
            - name: grpc
              containerPort: 9848
          # The port opens when the node has read its data. With many instances that takes some seconds.
          startupProbe:
            httpGet:
              path: /nacos/v1/console/health/liveness
              port: http
            periodSeconds: 1
            failureThreshold: 600
          livenessProbe:
            httpGet:
              path: /nacos/v1/console/health/liveness
              port: http
            timeoutSeconds: 5
            failureThreshold: 6
          # An unfit node leaves the Service, unless it knows of no fit one. A new pod is not ready before the others have
          # found its address, so an update waits for DNS.
          readinessProbe:
            httpGet:
              path: /nacos/v1/console/health/readiness?lastResort=true
              port: http
            timeoutSeconds: 5
            periodSeconds: 5
          lifecycle:
            preStop:
              # Gives Kubernetes time to send new requests to the other nodes.
              exec:
                command: ["sleep", "5"]
          resources:
            limits:
              memory: 1Gi
            requests:
              cpu: 250m
              memory: 256Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: data
              mountPath: /var/lib/nacre
            - name: configuration
              mountPath: /var/lib/nacre/conf
              readOnly: true
      volumes:
        - name: configuration
          configMap:
            name: nacre
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 2Gi
