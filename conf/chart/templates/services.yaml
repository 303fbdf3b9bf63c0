{{- $name := include "nacre.name" . -}}
{{- $opaque := include "nacre.opaquePorts" . | fromYaml -}}
# The address for applications. It leads to the nodes that are ready. A node knows a gRPC client by its connection, on
# either port. So both ports tell a service mesh to forward whole connections, and not single requests.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels:
    {{- include "nacre.labels" . | nindent 4 }}
  annotations:
    {{- merge (dict) (.Values.service.annotations | default dict) $opaque | toYaml | nindent 4 }}
spec:
  {{- if ne .Values.service.type "ClusterIP" }}
  type: {{ .Values.service.type }}
  {{- end }}
  {{- with .Values.service.loadBalancerSourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  selector:
    {{ include "nacre.label" . }}
  ports:
    {{- range $index, $port := list "http" "grpc" }}
    - name: {{ $port }}
      port: {{ add 8848 (mul 1000 $index) }}
      targetPort: {{ $port }}
      appProtocol: tcp
      {{- if eq $.Values.service.type "NodePort" }}
      nodePort: {{ add $.Values.service.nodePort (mul 1000 $index) }}
      {{- end }}
    {{- end }}
---
# Gives each pod a name, by which the other nodes find it. A new cluster becomes ready only after its nodes have found each
# other, so the names must exist before that.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-nodes
  labels:
    {{- include "nacre.labels" . | nindent 4 }}
    app.kubernetes.io/component: nodes
  annotations:
    {{ toYaml $opaque }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{ include "nacre.label" . }}
  ports:
    - name: http
      port: 8848
      targetPort: http
      appProtocol: tcp
    - name: grpc
      port: 9848
      targetPort: grpc
      appProtocol: tcp
    {{- if .Values.metrics.enabled }}
    - name: metrics
      port: 8847
      targetPort: metrics
      appProtocol: http
    {{- end }}
{{- if (.Values.dns).enabled }}
---
# The address to which the cluster's DNS server forwards queries. DNS has no login, so it has a Service of its own, which
# stays inside the cluster when the one for applications becomes a NodePort or a LoadBalancer.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-dns
  labels:
    {{- include "nacre.labels" . | nindent 4 }}
    app.kubernetes.io/component: dns
spec:
  type: ClusterIP
  selector:
    {{ include "nacre.label" . }}
  # The targets are numbers, because an upgrade without server-side apply only adds the first of the pod's two ports 5353.
  ports:
    - name: dns-udp
      port: 53
      targetPort: 5353
      protocol: UDP
    - name: dns-tcp
      port: 53
      targetPort: 5353
      protocol: TCP
      appProtocol: tcp
{{- end }}
