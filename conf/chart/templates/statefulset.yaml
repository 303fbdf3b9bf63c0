{{- include "nacre.checkValues" . }}
{{- include "nacre.checkUpgrade" . }}
{{- include "nacre.checkAccess" . }}
{{- $name := include "nacre.name" . }}
{{- $isCluster := include "nacre.isCluster" . }}
{{- $health := print (include "nacre.contextPath" .) "/v1/console/health" }}
{{- $annotations := include "nacre.opaquePorts" . | fromYaml }}
{{- $_ := set $annotations "checksum/properties" (include "nacre.file" . | sha256sum) }}
{{- if and .Values.metrics.enabled (not .Values.metrics.serviceMonitor.enabled) }}
{{- $_ := merge $annotations (dict "prometheus.io/scrape" "true" "prometheus.io/port" "8847" "prometheus.io/path" "/actuator/prometheus") }}
{{- end -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels:
    {{- include "nacre.labels" . | nindent 4 }}
spec:
  serviceName: {{ $name }}-nodes
  replicas: {{ .Values.replicaCount }}
  # The first member isn't ready before the others have started, so start all of them together. Updates still replace one
  # pod after the other.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      {{ include "nacre.label" . }}
  template:
    metadata:
      labels:
        {{- merge (include "nacre.label" . | fromYaml) (.Values.podLabels | default dict) (.Values.commonLabels | default dict) | toYaml | nindent 8 }}
      annotations:
        {{- merge (dict) (.Values.podAnnotations | default dict) $annotations | toYaml | nindent 8 }}
    spec:
      # nacre doesn't use the Kubernetes API, nor the environment variables that describe Services.
      automountServiceAccountToken: {{ (.Values.serviceAccount).automount | default false }}
      enableServiceLinks: false
      {{- with include "nacre.serviceAccount" . }}
      serviceAccountName: {{ quote . }}
      {{- /* Kubernetes copies the name to this deprecated field and back. Unless Helm removes both, a deleted account stays. */}}
      serviceAccount: {{ quote . }}
      {{- end }}
      securityContext:
        {{- include "nacre.podSecurityContext" . | nindent 8 }}
      {{- range $field := list "imagePullSecrets" "nodeSelector" "tolerations" "affinity" "priorityClassName" }}
      {{- with get $.Values $field }}
      {{- dict $field . | toYaml | nindent 6 }}
      {{- end }}
      {{- end }}
      {{- if $isCluster }}
      # Puts the nodes on different machines if possible.
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              {{ include "nacre.label" . }}
      {{- end }}
      containers:
        - name: nacre
          image: {{ include "nacre.image" . }}
          {{- with .Values.image.pullPolicy }}
          imagePullPolicy: {{ . }}
          {{- end }}
          {{- with concat (include "nacre.variables" . | fromYamlArray) (include "nacre.extraEnv" . | fromJsonArray) }}
          env:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          # Passwords and keys belong in these Secrets. Their keys are environment variables, such as
          # NACRE_AUTH_ADMIN_PASSWORD. The later Secret wins.
          envFrom:
            # This one is for NACRE_SECRETS_KEY. You create it, so that no upgrade or removal of these objects can lose the key.
            - secretRef:
                name: {{ $name }}-secrets-key
                optional: true
            - secretRef:
                name: {{ $name }}-members
                optional: true
            - secretRef:
                name: {{ $name }}
                optional: true
          ports:
            - name: http
              containerPort: 8848
            - name: grpc
              containerPort: 9848
            {{- if .Values.metrics.enabled }}
            - name: metrics
              containerPort: 8847
            {{- end }}
            {{- if (.Values.dns).enabled }}
            - name: dns-udp
              containerPort: 5353
              protocol: UDP
            - name: dns-tcp
              containerPort: 5353
              protocol: TCP
            {{- end }}
          {{- if .Values.maintenance }}
          command: [sh, -c, "trap 'exit 0' TERM; sleep infinity & wait"]
          {{- else }}
          {{- if .Values.extraArgs }}
          args: {{ include "nacre.extraArgs" . }}
          {{- end }}
          # The port opens when the node has read its data. With many instances that takes some seconds.
          startupProbe:
            httpGet:
              path: {{ $health }}/liveness
              port: http
            periodSeconds: 1
            failureThreshold: 600
          livenessProbe:
            httpGet:
              path: {{ $health }}/liveness
              port: http
            timeoutSeconds: 5
            failureThreshold: 6
          # An unfit node leaves the Service, unless it knows of no fit one. A new pod is not ready before the others have
          # found its address, so an update waits for DNS.
          readinessProbe:
            httpGet:
              path: {{ $health }}/readiness?lastResort=true
              port: http
            timeoutSeconds: 5
            {{- /* Clients of a single node have no server until its first probe passes. */}}
            periodSeconds: {{ if $isCluster }}5{{ else }}1{{ end }}
          {{- if $isCluster }}
          lifecycle:
            preStop:
              # Gives Kubernetes time to send new requests to the other nodes.
              exec:
                command: ["sleep", "5"]
          {{- end }}
          {{- end }}
          resources:
            {{- toYaml .Values.resources | nindent 12 }}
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
            {{- if .Values.backups.enabled }}
            - name: backups
              mountPath: /var/backups/nacre
            {{- end }}
            {{- with .Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        - name: configuration
          configMap:
            name: {{ $name }}
        {{- with .Values.persistence.existingClaim }}
        - name: data
          persistentVolumeClaim:
            claimName: {{ quote . }}
        {{- end }}
        {{- with .Values.backups.existingClaim }}
        - name: backups
          persistentVolumeClaim:
            claimName: {{ quote . }}
        {{- end }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  {{- with include "nacre.claims" . | trim }}
  volumeClaimTemplates:
    {{- nindent 4 . }}
  {{- end }}
