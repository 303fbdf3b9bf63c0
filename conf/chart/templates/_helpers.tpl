{{/*
With `helm upgrade --reuse-values`, a value that the installed release didn't know has no default. So the templates read
such values as `(.Values.serviceAccount).name`, which allows a missing map, and the schema doesn't require them.
*/}}

{{/* The name of the Service and the StatefulSet. */}}
{{- define "nacre.name" -}}
{{- .Values.fullnameOverride | default (ternary .Release.Name (print .Release.Name "-nacre") (contains "nacre" .Release.Name)) }}
{{- end }}

{{/*
The label of all objects, which also selects the pods. Installations of kubernetes.yaml have a selector with only this
label, and a selector can't change. So its value is what keeps the releases of one namespace apart.
*/}}
{{- define "nacre.label" -}}
app.kubernetes.io/name: {{ include "nacre.name" . }}
{{- end }}

{{/* The labels for the metadata of an object. Selectors only use nacre.label. */}}
{{- define "nacre.labels" -}}
{{- merge (include "nacre.label" . | fromYaml) (.Values.commonLabels | default dict) | toYaml }}
{{- end }}

{{/* The image of the pods. A digest gets no default tag, because it may be that of another version. */}}
{{- define "nacre.image" -}}
{{- $image := .Values.image }}
{{- $image.repository }}
{{- if or $image.tag (not $image.digest) }}:{{ include "nacre.text" ($image.tag | default .Chart.AppVersion) }}{{ end }}
{{- with $image.digest }}@{{ . }}{{ end }}
{{- end }}

{{/* The service account of the pods. Empty for the default one of the namespace. */}}
{{- define "nacre.serviceAccount" -}}
{{- $account := .Values.serviceAccount | default dict }}
{{- if $account.name }}{{ $account.name }}{{ else if $account.create }}{{ include "nacre.name" . }}{{ end }}
{{- end }}

{{/* OpenShift assigns the IDs of a pod, and refuses the 8848 of values.yaml. Any other ID is the user's choice, and stays. */}}
{{- define "nacre.podSecurityContext" -}}
{{- $context := .Values.podSecurityContext | default dict }}
{{- range $field := list "runAsUser" "runAsGroup" "fsGroup" }}
  {{- if and ($.Values.openshift).enabled (eq (get $context $field | int) 8848) }}
    {{- $context = omit $context $field }}
  {{- end }}
{{- end }}
{{- toYaml $context }}
{{- end }}

{{/* Keeps Linkerd from forwarding single requests, as `appProtocol: tcp` does for Istio. */}}
{{- define "nacre.opaquePorts" -}}
config.linkerd.io/opaque-ports: "8848,9848"
{{- end }}

{{/* Not empty for a cluster. */}}
{{- define "nacre.isCluster" -}}
{{- if gt (int .Values.replicaCount) 1 }}true{{ end }}
{{- end }}

{{/* The text of a value. Helm reads the numbers of a file as floats, and would print large ones with an exponent. */}}
{{- define "nacre.text" -}}
{{- if kindIs "slice" . }}
  {{- range $index, $item := without . nil }}{{ if $index }},{{ end }}{{ include "nacre.text" $item }}{{ end }}
{{- else if kindIs "string" . }}
  {{- . }}
{{- else }}
  {{- toJson . }}
{{- end }}
{{- end }}

{{/* The bytes of a size as Kubernetes writes it. */}}
{{- define "nacre.bytes" -}}
{{- $units := dict "" 1 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "Ki" 1024 "Mi" 1048576 "Gi" 1073741824 "Ti" 1099511627776 "m" 1e-3 }}
{{- mulf (regexFind "^[0-9.]+" .) (get $units (regexFind "[A-Za-z]*$" .)) | int64 }}
{{- end }}

{{/* The templates of the claims that each pod gets. */}}
{{- define "nacre.claims" -}}
{{- if not .Values.persistence.existingClaim }}
{{ include "nacre.claim" (list "data" .Values.persistence) }}
{{- end }}
{{- if and .Values.backups.enabled (not .Values.backups.existingClaim) }}
{{ include "nacre.claim" (list "backups" .Values.backups) }}
{{- end }}
{{- end }}

{{/*
Takes the name of a volume and its values. The API server adds apiVersion and kind when it is asked for the StatefulSet,
so Argo CD would see a drift without them. Kubernetes refuses any other change to an installed template, even a label.
*/}}
{{- define "nacre.claim" -}}
- apiVersion: v1
  kind: PersistentVolumeClaim
  metadata:
    name: {{ first . }}
  spec:
    accessModes: [ReadWriteOnce]
    {{- with (last .).storageClass }}
    storageClassName: {{ trimPrefix "-" . | quote }}
    {{- end }}
    resources:
      requests:
        storage: {{ (last .).size }}
{{- end }}
