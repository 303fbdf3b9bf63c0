{{- $ingress := .Values.ingress | default dict }}
{{- if $ingress.enabled -}}
# Leads to the console and the HTTP API. gRPC clients need a TCP connection of their own, which an Ingress can't forward.
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: {{ include "nacre.name" . }}
  labels:
    {{- include "nacre.labels" . | nindent 4 }}
  {{- with $ingress.annotations }}
  {{- dict "annotations" . | toYaml | nindent 2 }}
  {{- end }}
spec:
  {{- with $ingress.className }}
  ingressClassName: {{ quote . }}
  {{- end }}
  {{- with $ingress.tls }}
  {{- dict "tls" . | toYaml | nindent 2 }}
  {{- end }}
  rules:
    {{- range $ingress.hosts }}
    - host: {{ quote .host }}
      http:
        paths:
          {{- range .paths }}
          - path: {{ quote .path }}
            pathType: {{ .pathType | default "Prefix" }}
            backend:
              service:
                name: {{ include "nacre.name" $ }}
                port:
                  name: http
          {{- end }}
    {{- end }}
{{- end }}
