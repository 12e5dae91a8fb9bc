{{/* A StatefulSet's name must leave space for the suffixes that Kubernetes adds. */}}
{{- define "gregor.name" -}}
{{- $name := contains "gregor" .Release.Name | ternary .Release.Name (print .Release.Name "-gregor") -}}
{{ $name | trunc 50 | trimSuffix "-" }}
{{- end }}

{{/* The domain of the pods' host names. */}}
{{- define "gregor.domain" -}}
{{ include "gregor.name" . }}-nodes.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{/* All names of the Services for clients, with commas between them. */}}
{{- define "gregor.serviceNames" -}}
{{- $names := list }}
{{- range $service := list (include "gregor.name" .) (print (include "gregor.name" .) "-ready") }}
{{- $long := printf "%s.%s.svc" $service $.Release.Namespace }}
{{- $names = concat $names (list $service (print $service "." $.Release.Namespace) $long (print $long "." $.Values.clusterDomain)) }}
{{- end }}
{{- join "," $names }}
{{- end }}

{{/* Not empty if the pods read their machines' zones from the API server. */}}
{{- define "gregor.readsNodes" -}}
{{- if (.Values.zones | default dict).readNodes }}true{{ end }}
{{- end }}

{{/* The nodes' service account, or nothing for the namespace's default one, to which the chart gives no rights. */}}
{{- define "gregor.account" -}}
{{- $account := .Values.serviceAccount | default dict }}
{{- $needsRights := or (include "gregor.readsNodes" .) (include "gregor.external" . | fromJson).readsServices }}
{{- if $account.name }}{{ $account.name }}{{ else if or $account.create $needsRights }}{{ include "gregor.name" . }}{{ end }}
{{- end }}

{{- define "gregor.selector" -}}
app.kubernetes.io/name: gregor
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "gregor.labels" -}}
{{ include "gregor.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end }}

{{/* Helm reads numbers as floats, and would print 86400000 as 8.64e+07. */}}
{{- define "gregor.value" -}}
{{ kindIs "string" . | ternary . (toJson .) }}
{{- end }}

{{- define "gregor.pod" -}}
enableServiceLinks: false
securityContext:
  runAsNonRoot: true
  {{- if ne (toString .Values.fixedUser) "false" }}
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  {{- end }}
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
imagePullSecrets: {{ toJson .Values.image.pullSecrets }}
nodeSelector: {{ toJson .Values.nodeSelector }}
tolerations: {{ toJson .Values.tolerations }}
{{- end }}

{{- define "gregor.container" -}}
image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}

{{/*
The first nodes. While a pod may create a cluster, it has to ask all others. Afterwards, the list does not depend on the
number of nodes, so adding one does not restart the others.
*/}}
{{- define "gregor.seeds" -}}
{{- range $i := until (ternary (max 3 .Values.nodes) 3 .Values.createCluster | int) }}
{{- if $i }},{{ end }}{{ include "gregor.name" $ }}-{{ $i }}.{{ include "gregor.domain" $ }}:9092
{{- end }}
{{- end }}

{{/* For the Jobs. They can meet pods from before an upgrade, whose certificates lack the name of the Service. */}}
{{- define "gregor.bootstrap" -}}
{{- if .Values.security.enabled }}
{{- slice (include "gregor.seeds" . | splitList ",") 0 (min 3 .Values.nodes | int) | join "," }}
{{- else }}
{{- include "gregor.name" . }}.{{ .Release.Namespace }}.svc:9092
{{- end }}
{{- end }}

{{- define "gregor.hook" -}}
labels: {{- include "gregor.labels" . | nindent 2 }}
annotations:
  helm.sh/hook: post-install,post-upgrade
  helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
{{- end }}

{{/* A container that runs a command as the admin. In a secure cluster, it needs gregor.adminFiles in /keys. */}}
{{- define "gregor.client" -}}
{{ include "gregor.container" . }}
env:
  - {name: GREGOR_BOOTSTRAP, value: {{ include "gregor.bootstrap" . | quote }}}
{{- if .Values.security.enabled }}
  - {name: GREGOR_CLIENT, value: /keys/admin.properties}
{{- end }}
{{- end }}

{{- define "gregor.adminFiles" -}}
{{- $items := list (dict "key" "ca.pem" "path" "ca.pem") (dict "key" "admin.properties" "path" "admin.properties") -}}
{{ dict "secret" (dict "name" (print (include "gregor.name" .) "-keys") "items" $items) | toJson }}
{{- end }}

{{/* The argument is the admin's password. */}}
{{- define "gregor.adminSettings" -}}
security.protocol=SASL_SSL
ssl.truststore.type=PEM
ssl.truststore.location=/keys/ca.pem
sasl.mechanism=SCRAM-SHA-512
sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username="admin" password="{{ . }}";
{{ end }}
