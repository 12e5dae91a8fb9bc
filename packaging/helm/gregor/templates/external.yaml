{{- $name := include "gregor.name" . }}
{{- $e := include "gregor.external" . | fromJson }}
{{- if $e.exposed }}
{{- /* The first Service leads to all pods, for clients to bootstrap from. Each of the others leads to one pod. */}}
{{- $targets := list $name }}
{{- range until (int .Values.nodes) }}
{{- $targets = append $targets (print $name "-" .) }}
{{- end }}
{{- $routeVersion := "v1" }}
{{- range list "v1alpha2" "v1alpha3" "v1" }}
{{- if $.Capabilities.APIVersions.Has (printf "gateway.networking.k8s.io/%s/TLSRoute" .) }}
{{- $routeVersion = . }}
{{- end }}
{{- end }}
{{- range $i, $target := $targets }}
{{- $annotations := $e.annotations | default dict | deepCopy }}
{{- if and $e.domain (eq $e.type "loadbalancer") }}
{{- $_ := set $annotations "external-dns.kubernetes.io/hostname" (print $target "." $e.domain) }}
{{- /* ExternalDNS before 0.22 reads this one. */}}
{{- $_ := set $annotations "external-dns.alpha.kubernetes.io/hostname" (print $target "." $e.domain) }}
{{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $target }}-external
  labels: {{- include "gregor.labels" $ | nindent 4 }}
  annotations: {{ toJson $annotations }}
spec:
  publishNotReadyAddresses: true
  selector:
    {{- include "gregor.selector" $ | nindent 4 }}
    {{- if $i }}
    statefulset.kubernetes.io/pod-name: {{ $target }}
    {{- end }}
  {{- if eq $e.type "loadbalancer" }}
  type: LoadBalancer
  externalTrafficPolicy: Local # saves a hop between zones, and keeps the client's address where the load balancer does
  {{- with $e.sources }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  ports:
    - {name: external, port: {{ $e.port }}, targetPort: external}
  {{- else if eq $e.type "nodeport" }}
  type: NodePort
  ports:
    - {name: external, port: 9094, targetPort: external, nodePort: {{ add $e.port $i }}}
  {{- else }}
  ports:
    - {name: external, port: 9094, targetPort: external}
  {{- end }}
{{- with $e.gateway }}
---
apiVersion: gateway.networking.k8s.io/{{ $routeVersion }}
kind: TLSRoute
metadata:
  name: {{ $target }}
  labels: {{- include "gregor.labels" $ | nindent 4 }}
spec:
  parentRefs: [{{ toJson . }}]
  hostnames: [{{ $target }}.{{ $e.domain }}]
  rules:
    - backendRefs: [{name: {{ $target }}-external, port: 9094}]
{{- end }}
{{- end }}
{{- end }}
