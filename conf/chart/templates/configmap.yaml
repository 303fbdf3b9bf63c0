{{- $name := include "nacre.name" . -}}
# The configuration. It appears in each pod as the folder conf/.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  labels:
    {{- include "nacre.labels" . | nindent 4 }}
  {{- if .Values.auth.existingSecret }}
  annotations:
    nacre/auth-mode: {{ .Values.auth.mode }}
  {{- end }}
data:
  {{- if include "nacre.isCluster" . }}
  cluster.conf: |
    {{- range until (int .Values.replicaCount) }}
    {{ $name }}-{{ . }}.{{ $name }}-nodes:8848
    {{- end }}
  {{- end }}
  application.properties: |
    {{- include "nacre.file" . | nindent 4 }}
