{{- $name := include "gregor.name" . }}
{{- $missing := "this chart has no monitoring files: use the one that \"make packages\" builds" }}
{{- if .Values.metrics.podMonitor }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ $name }}
  labels: {{ include "gregor.labels" . | fromYaml | merge (dict) .Values.metrics.labels | toJson }}
spec:
  selector:
    matchLabels: {{- include "gregor.selector" . | nindent 6 }}
  podMetricsEndpoints:
    - port: http
      {{- if .Values.security.enabled }}
      scheme: https
      tlsConfig:
        serverName: localhost # every node's certificate has this name
        ca: {secret: {name: {{ $name }}-keys, key: ca.pem}}
      basicAuth:
        username: {name: {{ $name }}-keys, key: metrics-user}
        password: {name: {{ $name }}-keys, key: metrics-password}
      {{- end }}
      params:
        names: [{{ join "," .Values.metrics.names | quote }}]
      {{- if has "strimzi" .Values.metrics.names }}
      # Strimzi's dashboards select series by these labels.
      relabelings:
        - {action: labelmap, regex: __meta_kubernetes_pod_label_(strimzi_io_.+)}
        - {action: replace, sourceLabels: [__meta_kubernetes_pod_name], targetLabel: kubernetes_pod_name}
      {{- end }}
{{- end }}
{{- if .Values.metrics.rules }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name }}
  labels: {{ include "gregor.labels" . | fromYaml | merge (dict) .Values.metrics.labels | toJson }}
spec: {{- .Files.Get "alerts.yml" | required $missing | nindent 2 }}
{{- end }}
{{- if .Values.metrics.dashboard }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-dashboard
  labels:
    {{- include "gregor.labels" . | nindent 4 }}
    grafana_dashboard: "1"
data:
  gregor.json: {{ .Files.Get "dashboard.json" | required $missing | quote }}
{{- end }}
