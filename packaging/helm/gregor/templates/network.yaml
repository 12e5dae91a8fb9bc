{{- $name := include "gregor.name" . }}
# Clients bootstrap from the first service. It also has the pods that are not ready, because no pod may be ready when
# "gregor status" and the console are needed most. The second is for HTTP clients that do not try again.
{{- range $service := list $name (print $name "-ready") }}
apiVersion: v1
kind: Service
metadata:
  name: {{ $service }}
  labels: {{- include "gregor.labels" $ | nindent 4 }}
spec:
  publishNotReadyAddresses: {{ eq $service $name }}
  selector: {{- include "gregor.selector" $ | nindent 4 }}
  ports:
    - {name: kafka, port: 9092, targetPort: kafka}
    - {name: http, port: 9464, targetPort: http, appProtocol: {{ ternary "https" "http" $.Values.security.enabled }}}
    - {name: postgres, port: 9432, targetPort: postgres}
---
{{- end }}
# This service gives each pod a host name. Nodes must find each other before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-nodes
  labels: {{- include "gregor.labels" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "gregor.selector" . | nindent 4 }}
  ports:
    - {name: kafka, port: 9092, targetPort: kafka}
{{- if .Values.networkPolicy.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}
  labels: {{- include "gregor.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "gregor.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector: {}
        {{- range .Values.networkPolicy.namespaces }}
        - namespaceSelector:
            matchLabels:
              kubernetes.io/metadata.name: {{ quote . }}
        {{- end }}
    {{- if (include "gregor.external" . | fromJson).exposed }}
    # Load balancers and proxies replace the client's address, so the policy cannot tell their clients apart.
    - ports:
        - {port: 9094, protocol: TCP}
    {{- end }}
{{- end }}
{{- if .Values.console.ingress.host }}
{{- with .Values.console.ingress }}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: {{ $name }}
  labels: {{- include "gregor.labels" $ | nindent 4 }}
  annotations: {{ toJson .annotations }}
spec:
  {{- with .className }}
  ingressClassName: {{ . }}
  {{- end }}
  {{- if .tlsSecret }}
  tls:
    - hosts: [{{ quote .host }}]
      secretName: {{ .tlsSecret }}
  {{- end }}
  rules:
    - host: {{ quote .host }}
      http:
        paths:
          - path: /
            pathType: Prefix
            backend:
              service:
                name: {{ $name }}
                port: {name: http}
{{- end }}
{{- end }}
