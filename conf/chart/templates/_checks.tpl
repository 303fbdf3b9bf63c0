{{/* Refuses values that don't fit together. values.schema.json checks each value by itself. */}}
{{- define "nacre.checkValues" -}}
{{- /* Kubernetes adds 11 characters to this name for a label, which may have 63. */}}
{{- if not (regexMatch "^[a-z]([-a-z0-9]{0,50}[a-z0-9])?$" (include "nacre.name" .)) }}
  {{- fail (printf "The name %s must begin with a letter, and have at most 52 small letters, digits and hyphens. Set fullnameOverride." (include "nacre.name" .)) }}
{{- end }}
{{- if and (eq .Values.auth.mode "people") (not .Values.auth.existingSecret) }}
  {{- fail "auth.mode needs auth.existingSecret." }}
{{- end }}
{{- if and (eq .Values.auth.mode "external") .Values.auth.existingSecret }}
  {{- fail "auth.mode=external leaves authentication to your own settings. Remove auth.existingSecret, or choose another mode." }}
{{- end }}
{{- if and .Values.backups.existingClaim (not .Values.backups.enabled) }}
  {{- fail "backups.existingClaim needs backups.enabled=true." }}
{{- end }}
{{- if and .Values.metrics.serviceMonitor.enabled (not .Values.metrics.enabled) }}
  {{- fail "metrics.serviceMonitor needs metrics.enabled=true." }}
{{- end }}
{{- if and .Values.metrics.prometheusRule.enabled (not .Values.metrics.serviceMonitor.enabled) }}
  {{- fail "metrics.prometheusRule needs metrics.serviceMonitor.enabled=true, because the rules watch its job." }}
{{- end }}
{{- range list "app.kubernetes.io/name" "app.kubernetes.io/component" }}
  {{- if hasKey ($.Values.commonLabels | default dict) . }}
    {{- fail (printf "The selectors of the chart use the label %s. Remove it from commonLabels." .) }}
  {{- end }}
{{- end }}
{{- if and (.Values.serviceAccount).annotations (not (.Values.serviceAccount).create) }}
  {{- fail "serviceAccount.annotations needs serviceAccount.create=true." }}
{{- end }}
{{- if and (.Values.ingress).enabled (not (.Values.ingress).hosts) }}
  {{- fail "ingress.enabled needs at least one entry in ingress.hosts." }}
{{- end }}
{{- if and .Values.service.loadBalancerSourceRanges (ne .Values.service.type "LoadBalancer") }}
  {{- fail "service.loadBalancerSourceRanges needs service.type=LoadBalancer." }}
{{- end }}
{{- with .Values.persistence.existingClaim }}
  {{- if include "nacre.isCluster" $ }}
    {{- fail "persistence.existingClaim needs replicaCount=1, because each node needs a volume of its own." }}
  {{- end }}
  {{- if $.Values.persistence.storageClass }}
    {{- fail "persistence.existingClaim already has its class. Remove persistence.storageClass." }}
  {{- end }}
  {{- if eq . ($.Values.backups.existingClaim | default "") }}
    {{- fail "persistence.existingClaim and backups.existingClaim must be different claims." }}
  {{- end }}
{{- end }}

{{- $given := include "nacre.given" . | fromJson }}
{{- $owned := list "server.port" "nacos.server.main.port" "nacos.member.list" "nacos.standalone" }}
{{- /* The Services need the number of the gRPC port, but nothing needs that port to be open. */}}
{{- if ne (get $given "nacregrpcport" | lower) "off" }}{{ $owned = append $owned "nacre.grpc.port" }}{{ end }}
{{- if (.Values.dns).enabled }}{{ $owned = append $owned "nacos.naming.dns.port" }}{{ end }}
{{- range include "nacre.variables" . | fromYamlArray }}{{ $owned = append $owned .name }}{{ end }}
{{- range $owned }}
  {{- if hasKey $given (include "nacre.canonical" .) }}
    {{- fail (printf "The chart decides on %s. Remove that setting from properties and extraEnv." .) }}
  {{- end }}
{{- end }}

{{- /* This is the formula of src/guide/storage.md. ext4 keeps about 11 % of a small volume, so 15 % are added. */}}
{{- $quota := include "nacre.bytesOfProperty" (get $given "nacreconfigurationsquotabytes" | default "256MB") }}
{{- $journal := include "nacre.bytesOfProperty" (get $given "nacrejournalmaxbytes" | default "256MB") }}
{{- $factor := ternary 3 5 (empty (include "nacre.isCluster" .)) }}
{{- $mib := 1048576 }}
{{- $formula := add (mul $factor $quota) (mul 100 $mib) $journal }}
{{- $neededMiB := div (div (mul $formula 115) 100) $mib }}
{{- if lt (div (include "nacre.bytes" .Values.persistence.size) $mib) $neededMiB }}
  {{- fail (printf "persistence.size must be at least %dMi. Raise it, or lower the property nacre.configurations.quota-bytes or nacre.journal.max-bytes." $neededMiB) }}
{{- end }}
{{- end }}

{{/* Refuses values with which the pods would not start or DNS would answer nobody, because of who may call. */}}
{{- define "nacre.checkAccess" -}}
{{- $access := include "nacre.access" . | fromJson }}
{{- $secrets := printf "the Secret %[1]s or %[1]s-members" (include "nacre.name" .) }}
{{- $isExternal := eq .Values.auth.mode "external" }}
{{- if not (or $access.isDecided $access.hasNetworks $isExternal (eq .Values.auth.mode "none")) }}
  {{- fail (join "\n  " (list
    "No value says who may call nacre. Set one of these; src/guide/helm.md explains them:"
    "auth.existingSecret=NAME            requires a login"
    "auth.anonymousFrom={10.244.0.0/16}  serves these networks without a login; name that of your pods"
    "auth.mode=none                      serves everybody without a login"
    (print "auth.mode=external                  leaves it to your settings in " $secrets))) }}
{{- end }}
{{- if and (include "nacre.isCluster" .) $access.hasLogins (not $access.hasIdentity) (not $isExternal) }}
  {{- fail (printf "A cluster with authentication needs a server identity. Use auth.existingSecret, or set nacos.core.auth.server.identity.key and .value. If they are in %s, set auth.mode=external." $secrets) }}
{{- end }}
{{- $hasDnsLists := and $access.hasDnsNamespaces $access.hasDnsNetworks }}
{{- if and (.Values.dns).enabled $access.guardsClients (not $hasDnsLists) (not $isExternal) }}
  {{- fail (join "\n  " (list
    "DNS has no login, so with authentication it answers nobody by default. Set both of these, or dns.enabled=false:"
    "dns.namespaces={public}            the namespaces of nacre whose instances DNS may reveal"
    "dns.allowNetworks={10.244.0.0/16}  the networks that may ask; name that of your pods")) }}
{{- end }}
{{- end }}

{{/* The bytes of a size as nacre reads it, where a KB has 1024 bytes. */}}
{{- define "nacre.bytesOfProperty" -}}
{{- $text := nospace . | upper }}
{{- if not (regexMatch "^[0-9]+(B?|[KMG](I?B)?)$" $text) }}
  {{- fail (printf "%s is no size for a property. Write it like 512MB." .) }}
{{- end }}
{{- include "nacre.bytes" (regexReplaceAll "([KMG])" (trimAll "IB" $text) "${1}i") }}
{{- end }}

{{/*
Refuses a change that a rolling update can't make, before anything has changed. Such a change is often no more than a
value that was not repeated in `helm upgrade`. Lookups find nothing in `helm template`.
*/}}
{{- define "nacre.checkUpgrade" -}}
{{- $name := include "nacre.name" . }}
{{- $isCluster := include "nacre.isCluster" . }}
{{- $stop := printf "first stop the nodes with `kubectl delete statefulset %s --cascade=foreground`, which keeps their volumes" $name }}
{{- if and (not $isCluster) (lookup "v1" "PersistentVolumeClaim" .Release.Namespace (printf "data-%s-1" $name)) }}
  {{- fail (printf "The volumes of %s belong to a cluster, so set replicaCount=3. For a single node, restore a backup into a new release." $name) }}
{{- end }}
{{- /* The ConfigMap remembers the mode, because several steps of the guide delete the StatefulSet. */}}
{{- $before := lookup "v1" "ConfigMap" .Release.Namespace $name | dig "metadata" "annotations" "nacre/auth-mode" "" }}
{{- $secret := .Values.auth.existingSecret }}
{{- if and (has $before (list "all" "people")) (not $secret) (ne .Values.auth.mode "external") }}
  {{- fail "Logins are on, so keep auth.existingSecret. To switch them off, set auth.mode=none." }}
{{- end }}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
  {{- if not (has (int .spec.replicas) (list 0 (int $.Values.replicaCount))) }}
    {{- fail (printf "replicaCount has been %v. To change it, %s." .spec.replicas $stop) }}
  {{- end }}
  {{- $installed := include "nacre.describeClaims" .spec.volumeClaimTemplates | default "only existing claims" }}
  {{- $wanted := include "nacre.describeClaims" (include "nacre.claims" $ | fromYamlArray) | default "only existing claims" }}
  {{- if ne $installed $wanted }}
    {{- fail (printf "The volumes are %s, and these values ask for %s. To change them, %s. Existing claims keep their size and class; see src/guide/helm.md." $installed $wanted $stop) }}
  {{- end }}
  {{- $container := first .spec.template.spec.containers }}
  {{- if and (hasPrefix "registry.example/" $.Values.image.repository) (not (hasPrefix "registry.example/" $container.image)) }}
    {{- fail (printf "The pods run %s, but image.repository is the placeholder. Repeat your values, or add --reuse-values." $container.image) }}
  {{- end }}
  {{- /* Only a pod in maintenance has a command of its own. */}}
  {{- if and $isCluster $container.command (not $.Values.maintenance) }}
    {{- fail (printf "The members must end their maintenance together, so %s." $stop) }}
  {{- end }}
  {{- if and $isCluster $secret (not $before) (ne $.Values.auth.mode "none") }}
    {{- fail "A member with logins would refuse the running ones. First upgrade with auth.mode=none and --wait, which gives all of them the keys." }}
  {{- end }}
{{- end }}
{{- end }}

{{/* Describes templates of claims, whichever way their sizes are written. */}}
{{- define "nacre.describeClaims" -}}
{{- range $index, $claim := . }}
  {{- if $index }} and {{ end }}
  {{- .metadata.name }} ({{ div (include "nacre.bytes" .spec.resources.requests.storage) 1048576 }}Mi
  {{- if hasKey .spec "storageClassName" }}, class {{ quote .spec.storageClassName }}{{ end }})
{{- end }}
{{- end }}
