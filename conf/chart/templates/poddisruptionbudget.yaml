{{- if include "nacre.isCluster" . -}}
# Lets an administrator drain a machine only while the other nodes are running.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "nacre.name" . }}
  labels:
    {{- include "nacre.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      {{ include "nacre.label" . }}
{{- end }}
