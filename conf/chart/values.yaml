# The values of the chart, with their defaults. src/guide/helm.md has examples, and says which ones can change later.

# 1 for a single node, or 3 for a cluster.
replicaCount: 1

image:
  # There is no public image. Build conf/Dockerfile, push the image, and name it here.
  repository: registry.example/nacre
  # Empty for the version of the chart.
  tag: ""
  # Pins the image: "sha256:" and 64 hexadecimal digits. A tag then still appears in the name, but selects nothing.
  digest: ""
  # Empty for the default of Kubernetes.
  pullPolicy: ""
imagePullSecrets: []

# The name of the Service and the StatefulSet. Empty for the name of the release, plus "-nacre" unless it has that word.
fullnameOverride: ""

# Labels for all objects and the pods. They reach no selector and no volume claim, so an upgrade can change them.
commonLabels: {}

# The lines of application.properties, such as `nacre.log.level: debug`. A change restarts the pods.
# `off` needs no quotes, but a text that only looks like a number or a boolean does, such as "007" or "no".
properties: {}

# Who may call. The chart only renders if one of these values says so, or a setting in properties, extraEnv or extraArgs.
auth:
  # The only networks that are served without a login, such as that of the pods: [10.244.0.0/16]. This limit holds in every
  # mode. Other callers need a login, or are refused if logins are off. The list exempts nobody from a login that `mode` demands.
  anonymousFrom: []
  # Naming a Secret switches logins on. It has these keys:
  #   admin-password    the first password of the user nacos
  #   token-key         Base64 of at least 32 random bytes; a single node can do without it
  #   server-identity   a random text; only a cluster needs it
  existingSecret: ""
  # Who needs a login if there is such a Secret: all, people (the console and the admin API), or none.
  # With or without such a Secret, `none` serves everybody unless anonymousFrom limits that. `external` says that the settings
  # are where the chart can't see them, such as in the Secrets NAME and NAME-members.
  mode: all

# The key for secrets needs no value. The pods take NACRE_SECRETS_KEY from the Secret NAME-secrets-key if you have created it,
# where NAME is the name of the StatefulSet. The chart generates no key, because a tool that renders it anew would replace that.

# The volume for the data of each node.
persistence:
  # This fits the default quota and journal, also in a cluster. The chart refuses a size that is too small for them.
  size: 2Gi
  # Empty for the default class, or "-" for a volume without a class.
  storageClass: ""
  # A claim of your own in place of this volume, only for a single node. Set `size` to its size, for the check above.
  existingClaim: ""

# Each node writes its backups to a second volume.
backups:
  enabled: true
  # A node keeps up to 60 files, so this fits about 55 MiB of configurations and their history.
  size: 5Gi
  # Choose a class whose disks don't fail together with those of the data.
  storageClass: ""
  # A claim of your own in place of these volumes. Three nodes share it, so they need the access mode ReadWriteMany.
  existingClaim: ""

metrics:
  # Serves /actuator/prometheus on port 8847 of each pod, without a login.
  enabled: false
  # These two need the Prometheus Operator. Give them the labels by which your Prometheus selects them.
  serviceMonitor:
    enabled: false
    labels: {}
  prometheusRule:
    enabled: false
    labels: {}

service:
  # ClusterIP, NodePort or LoadBalancer.
  type: ClusterIP
  # With NodePort, this is the outer port for HTTP. That for gRPC is higher by 1000, where clients expect it.
  nodePort: 30848
  # With LoadBalancer, the networks that may connect, such as 192.0.2.0/24. Empty for all.
  loadBalancerSourceRanges: []
  annotations: {}

# Answers DNS queries for services, without a login, on port 53 of the Service NAME-dns. That Service is always of the type
# ClusterIP, whatever service.type says. If applications need a login, the chart only renders with both lists.
dns:
  enabled: false
  # The IDs of the namespaces of nacre that DNS serves, such as [public, dev]. Empty for public.
  namespaces: []
  # The networks that may ask, such as that of the pods: [10.244.0.0/16]. Empty for those that are served without a login.
  allowNetworks: []

# Leads to the console and the HTTP API, but not to gRPC. Switch authentication on first.
ingress:
  enabled: false
  # Empty for the default class.
  className: ""
  annotations: {}
  # For example [{host: nacre.example, paths: [{path: /, pathType: Prefix}]}]. Prefix is the default type.
  hosts: []
  # For example [{secretName: nacre-tls, hosts: [nacre.example]}].
  tls: []

serviceAccount:
  # Gives the pods a service account of their own, without any permissions.
  create: false
  # Empty for the name of the StatefulSet. Without `create`, this names an existing account.
  name: ""
  annotations: {}
  # Mounts the token of the account in the pods. nacre itself doesn't use it.
  automount: false

openshift:
  # Leaves the three IDs 8848 out of podSecurityContext, so that OpenShift can assign its own.
  enabled: false

# Starts the pods without nacre, so that commands can work on their volumes, as for restoring a backup.
maintenance: false

# The remaining values go into each pod as they are.
resources:
  requests:
    cpu: 250m
    memory: 256Mi
  limits:
    memory: 1Gi
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 8848
  runAsGroup: 8848
  fsGroup: 8848
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault
extraArgs: []
extraEnv: []
extraVolumes: []
extraVolumeMounts: []
podAnnotations: {}
podLabels: {}
nodeSelector: {}
tolerations: []
affinity: {}
priorityClassName: ""
