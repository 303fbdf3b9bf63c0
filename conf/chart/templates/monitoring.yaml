{{- $name := include "nacre.name" . }}
{{- $label := include "nacre.label" . | fromYaml }}
{{- $common := .Values.commonLabels | default dict }}
{{- /* The alerts take the nodes of one job for one cluster. */}}
{{- $job := printf "%s/%s" .Release.Namespace $name }}
{{- if .Values.metrics.serviceMonitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ $name }}
  labels:
    {{- merge (dict) $label (.Values.metrics.serviceMonitor.labels | default dict) $common | toYaml | nindent 4 }}
spec:
  selector:
    matchLabels:
      {{ toYaml $label }}
      app.kubernetes.io/component: nodes
  endpoints:
    - port: metrics
      path: /actuator/prometheus
      relabelings:
        - action: replace
          targetLabel: job
          replacement: {{ $job }}
        # A pod keeps its name over a restart, but not its address.
        - action: replace
          sourceLabels: [__meta_kubernetes_pod_name]
          targetLabel: instance
{{- end }}
{{- if .Values.metrics.prometheusRule.enabled }}
{{- /* Each series is limited to this job. Otherwise another release would repeat the alerts, or hide an absent node. */}}
{{- $alerts := .Files.Get "alerts.yml" | fromYaml }}
{{- range $alerts.groups }}
  {{- range .rules }}
    {{- /* `metric{a="b"}` first becomes `metric{job="JOB"}{a="b"}`, and then the two selectors are joined. */}}
    {{- $limited := printf "${1}{job=%q}" $job | regexReplaceAll `\b(nacre_\w+|up|ALERTS)\b` (replace `{job="nacre"}` "" .expr) }}
    {{- $_ := set . "expr" (replace "}{" "," $limited) }}
    {{- /* An AlertmanagerConfig only gets alerts with its namespace, and an absent node has no series that names one. */}}
    {{- $_ := set .labels "namespace" $.Release.Namespace }}
  {{- end }}
{{- end }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name }}
  labels:
    {{- merge (dict) $label (.Values.metrics.prometheusRule.labels | default dict) $common | toYaml | nindent 4 }}
spec:
  {{- toYaml $alerts | nindent 2 }}
{{- end }}
