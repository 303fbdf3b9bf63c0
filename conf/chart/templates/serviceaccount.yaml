{{- $account := .Values.serviceAccount | default dict }}
{{- if $account.create -}}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "nacre.serviceAccount" . | quote }}
  labels:
    {{- include "nacre.labels" . | nindent 4 }}
  {{- with $account.annotations }}
  {{- dict "annotations" . | toYaml | nindent 2 }}
  {{- end }}
automountServiceAccountToken: {{ $account.automount | default false }}
{{- end }}
