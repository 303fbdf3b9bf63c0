{{/*
The lines of application.properties. The chart's own lines are here and not among its variables, because they must lose
against the Secrets that it can't see.
*/}}
{{- define "nacre.file" -}}
{{- $lines := include "nacre.properties" . | splitList "\n" }}
{{- $access := include "nacre.access" . | fromJson }}
{{- if and (eq .Values.auth.mode "none") (not $access.isDecided) (not $access.hasNetworks) }}
  {{- $lines = append $lines "nacos.core.auth.enabled=false" }}
{{- end }}
{{- /* While networks need no login, the node refuses a browser under a name that it doesn't know. */}}
{{- $hasHosts := hasKey (include "nacre.given" . | fromJson) "nacrehttpallowedhosts" }}
{{- if and (.Values.ingress).enabled $access.hasNetworks (not $access.guardsClients) (not $hasHosts) }}
  {{- $hosts := list }}
  {{- range .Values.ingress.hosts }}{{ $hosts = append $hosts .host }}{{ end }}
  {{- with compact $hosts }}{{ $lines = append $lines (print "nacre.http.allowed-hosts=" (join "," .)) }}{{ end }}
{{- end }}
{{- compact $lines | join "\n" }}
{{- end }}

{{/* The lines for the value `properties`. */}}
{{- define "nacre.properties" -}}
{{- include "nacre.lines" (list "" .Values.properties) | trim }}
{{- end }}

{{/* Takes a prefix and a map. Maps are nested because `--set properties.nacre.log.level=debug` splits the name. */}}
{{- define "nacre.lines" -}}
{{- range $name, $value := last . }}
{{- if kindIs "map" $value }}
{{- include "nacre.lines" (list (print (first $) $name ".") $value) }}
{{- else if not (kindIs "invalid" $value) }}
{{- $text := include "nacre.setting" (list (print (first $) $name) $value) }}
{{ first $ }}{{ $name }}={{ $text | replace "\\" "\\\\" | replace "\n" "\\n" | replace "\r" "\\r" }}
{{- end }}
{{- end }}
{{- end }}

{{/*
Takes the name and the value of a property or a variable, and returns the text for nacre. Helm reads a bare `off` as
false, so the settings that know `off` but not `false` get their word back.
*/}}
{{- define "nacre.setting" -}}
{{- $name := first . }}
{{- $value := last . }}
{{- /* Helm has already rounded a number above 2^53. */}}
{{- if and (kindIs "float64" $value) (ge (float64 $value) 9007199254740992.0) }}
  {{- fail (printf "The value of %s has too many digits for a number. Put it in quotes." $name) }}
{{- end }}
{{- $knowsOff := has (include "nacre.canonical" $name) (list "nacregrpcport" "nacreloglevel" "nacrestoredurability" "rustlog") }}
{{- if and $knowsOff (eq (toJson $value) "false") }}off{{ else }}{{ include "nacre.text" $value }}{{ end }}
{{- end }}

{{/* `extraEnv` as a JSON array. Kubernetes only takes a string as the value of a variable. */}}
{{- define "nacre.extraEnv" -}}
{{- $variables := .Values.extraEnv | default list | deepCopy }}
{{- range $variables }}
  {{- if not (kindIs "invalid" .value) }}
    {{- $_ := set . "value" (include "nacre.setting" (list .name .value)) }}
  {{- end }}
{{- end }}
{{- toJson $variables }}
{{- end }}

{{/* `extraArgs` as a JSON array of strings. No flag takes `false`, so that is a bare `off`. */}}
{{- define "nacre.extraArgs" -}}
{{- $arguments := list }}
{{- range .Values.extraArgs }}
  {{- $arguments = append $arguments (ternary "off" (include "nacre.text" .) (eq (toJson .) "false")) }}
{{- end }}
{{- toJson $arguments }}
{{- end }}

{{/* The form in which nacre compares names: `server.port` and SERVER_PORT both become `serverport`. */}}
{{- define "nacre.canonical" -}}
{{- regexReplaceAll "[^a-z0-9]" (lower .) "" }}
{{- end }}

{{/* What `properties` and `extraEnv` set, as a JSON object with canonical names. */}}
{{- define "nacre.given" -}}
{{- $given := dict }}
{{- range include "nacre.properties" . | splitList "\n" | compact }}
  {{- $line := splitn "=" 2 . }}
  {{- $name := include "nacre.canonical" $line._0 }}
  {{- if hasKey $given $name }}
    {{- fail (printf "properties has %s twice. To override a name of a values file with --set, escape its dots." $line._0) }}
  {{- end }}
  {{- $_ := set $given $name $line._1 }}
{{- end }}
{{- range include "nacre.extraEnv" . | fromJsonArray }}
  {{- $_ := set $given (include "nacre.canonical" .name) (.value | default "") }}
{{- end }}
{{- toJson $given }}
{{- end }}

{{/*
What the values say about who may call, as a JSON object of booleans. It follows the rules of the node. A setting from
`valueFrom` or with a `${reference}` has an unknown value, which never makes the chart refuse.
*/}}
{{- define "nacre.access" -}}
{{- $given := include "nacre.given" . | fromJson }}
{{- range include "nacre.extraEnv" . | fromJsonArray }}
  {{- if .valueFrom }}{{ $_ := set $given (include "nacre.canonical" .name) "${unknown}" }}{{ end }}
{{- end }}
{{- range $option := regexFindAll `-[D-][\w.-]+=\S*` (print (get $given "javaopt") " " (get $given "javaoptext")) -1 }}
  {{- $parts := regexReplaceAll `^-D|["']` $option "" | splitn "=" 2 }}
  {{- $_ := set $given (include "nacre.canonical" $parts._0) $parts._1 }}
{{- end }}
{{- /* The shorter names are those of Nacos' image. */}}
{{- $enabled := or $given.nacosauthenable $given.nacoscoreauthenabled "" }}
{{- $console := or $given.nacosauthconsoleenable $given.nacoscoreauthconsoleenabled "" }}
{{- $admin := or $given.nacosauthadminenable $given.nacoscoreauthadminenabled "" }}
{{- $key := or $given.nacosauthidentitykey $given.nacoscoreauthserveridentitykey }}
{{- $value := or $given.nacosauthidentityvalue $given.nacoscoreauthserveridentityvalue }}
{{- if has "--auth" (.Values.extraArgs | default list) }}{{ $enabled = "true" }}{{ end }}
{{- $secret := .Values.auth.existingSecret }}
{{- $true := `(?i)^\s*(true|on|yes|1)\s*$` }}
{{- $maybe := print $true `|\$[{(]` }}
{{- $isDecided := or $secret $enabled (and (regexMatch $maybe $console) (regexMatch $maybe $admin)) }}
{{- $access := dict "isDecided" (not (empty $isDecided)) }}
{{- $_ := set $access "hasNetworks" (not (empty (or .Values.auth.anonymousFrom $given.nacreauthanonymousfrom))) }}
{{- $_ := set $access "hasLogins" (or (regexMatch $true $enabled) (regexMatch $true $console) (regexMatch $true $admin)) }}
{{- $_ := set $access "hasIdentity" (not (empty (or $secret (and $key $value)))) }}
{{- $_ := set $access "guardsClients" (ternary (regexMatch $true $enabled) (eq .Values.auth.mode "all") (empty $secret)) }}
{{- $_ := set $access "hasDnsNamespaces" (not (empty (or (.Values.dns).namespaces $given.nacrednsnamespaces))) }}
{{- $_ := set $access "hasDnsNetworks" (not (empty (or (.Values.dns).allowNetworks $given.nacrednsallownetworks))) }}
{{- toJson $access }}
{{- end }}

{{/* The prefix of all routes, without a slash at its end. */}}
{{- define "nacre.contextPath" -}}
{{- $given := include "nacre.given" . | fromJson }}
{{- with dig "serverservletcontextpath" (dig "nacosservercontextpath" "/nacos" $given) $given | trimAll "/ " }}/{{ . }}{{ end }}
{{- end }}

{{/* The environment variables by which the chart switches on backups, metrics and DNS, and says who may call. */}}
{{- define "nacre.variables" -}}
{{- if .Values.backups.enabled }}
- name: NACRE_BACKUP_DIR
  value: /var/backups/nacre
{{- end }}
{{- if .Values.metrics.enabled }}
- name: NACRE_METRICS_BIND
  value: "*:8847"
{{- end }}
{{- if (.Values.dns).enabled }}
- name: NACOS_NAMING_DNS_ENABLED
  value: "true"
{{- with .Values.dns.namespaces }}
- name: NACRE_DNS_NAMESPACES
  value: {{ join "," . | quote }}
{{- end }}
{{- with .Values.dns.allowNetworks }}
- name: NACRE_DNS_ALLOW_NETWORKS
  value: {{ join "," . | quote }}
{{- end }}
{{- end }}
{{- /* This is no line of the file, because a pod of 0.7.0 that restarts during an upgrade would refuse that. */}}
{{- with .Values.auth.anonymousFrom }}
- name: NACRE_AUTH_ANONYMOUS_FROM
  value: {{ join "," . | quote }}
{{- end }}
{{- with $secret := .Values.auth.existingSecret }}
{{- $mode := $.Values.auth.mode }}
- name: NACOS_CORE_AUTH_ENABLED
  value: {{ eq $mode "all" | quote }}
- name: NACOS_CORE_AUTH_CONSOLE_ENABLED
  value: {{ ne $mode "none" | quote }}
- name: NACOS_CORE_AUTH_ADMIN_ENABLED
  value: {{ ne $mode "none" | quote }}
- name: NACRE_AUTH_ADMIN_PASSWORD
  valueFrom:
    secretKeyRef: { name: {{ quote $secret }}, key: admin-password }
- name: NACOS_CORE_AUTH_DEFAULT_TOKEN_SECRET_KEY
  valueFrom:
    secretKeyRef: { name: {{ quote $secret }}, key: token-key, optional: {{ not (include "nacre.isCluster" $) }} }
{{- if include "nacre.isCluster" $ }}
- name: NACOS_CORE_AUTH_SERVER_IDENTITY_KEY
  value: nacre-node
- name: NACOS_CORE_AUTH_SERVER_IDENTITY_VALUE
  valueFrom:
    secretKeyRef: { name: {{ quote $secret }}, key: server-identity }
{{- /* In the mode `none`, members that have the identity work together with those that don't have it yet. */}}
- name: NACRE_CLUSTER_CHECK_PEERS
  value: {{ ne $mode "none" | quote }}
{{- end }}
{{- end }}
{{- end }}
