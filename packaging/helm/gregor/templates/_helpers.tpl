{{/* A StatefulSet's name must leave space for the suffixes that Kubernetes adds. */}}
{{- define "gregor.name" -}}
{{- $name := contains "gregor" .Release.Name | ternary .Release.Name (print .Release.Name "-gregor") -}}
{{ $name | trunc 50 | trimSuffix "-" }}
{{- end }}

{{/* The domain of the pods' host names. */}}
{{- define "gregor.domain" -}}
{{ include "gregor.name" . }}-nodes.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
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
automountServiceAccountToken: false
enableServiceLinks: false
securityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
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
