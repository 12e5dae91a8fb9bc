{{/*
The values of external, checked and completed, as JSON. It adds:
  bootstrap      the host of the bootstrap address; empty if only the load balancer knows it
  exposed        other machines can reach the listener, through Services
  readsServices  the pods have to ask the API server for their addresses
*/}}
{{- define "gregor.external" -}}
{{- $e := .Values.external | default dict | deepCopy }}
{{- $type := $e.type | default "" }}
{{- if $type }}
{{- $exposed := ne $type "portforward" }}
{{- if and (eq $type "tlsroute") (not .Values.security.enabled) }}
{{- fail "external.type=tlsroute routes by the name in the TLS handshake, so it needs a cluster with security.enabled=true" }}
{{- end }}
{{- if and $exposed (not .Values.security.enabled) (not $e.insecure) }}
{{- fail "anyone who reaches the outside address could read and delete all records: install with security.enabled=true, or set external.insecure=true as well" }}
{{- end }}
{{- if and (eq $type "tlsroute") (not $e.domain) }}
{{- fail "external.type=tlsroute needs external.domain, such as kafka.example.org" }}
{{- end }}
{{- if and (eq $type "nodeport") (not $e.host) }}
{{- fail "external.type=nodeport needs external.host: a name or an address that leads to the machines of Kubernetes" }}
{{- end }}
{{- range $value, $types := dict "domain" "loadbalancer tlsroute" "host" "nodeport" "sources" "loadbalancer" "gateway" "tlsroute" }}
{{- if and (get $e $value) (not (contains $type $types)) }}
{{- fail (printf "external.%s has no effect with external.type=%s: remove it" $value $type) }}
{{- end }}
{{- end }}
{{- if and $e.gateway (not $e.gateway.name) }}
{{- fail "external.gateway needs a name" }}
{{- end }}
{{- range list "listeners" "advertised.listeners" "listener.security.protocol.map" }}
{{- if hasKey $.Values.config . }}
{{- fail (printf "external.type sets up the listeners: remove %s from config" .) }}
{{- end }}
{{- end }}
{{- $ports := dict "loadbalancer" 9094 "nodeport" 30010 "tlsroute" 443 "portforward" 19092 }}
{{- $_ := set $e "port" ($e.port | default (get $ports $type) | int | toString) }}
{{- $_ = set $e "exposed" $exposed }}
{{- $_ = set $e "readsServices" (and (eq $type "loadbalancer") (empty $e.domain)) }}
{{- $_ = set $e "bootstrap" ($e.host | default "") }}
{{- with $e.domain }}
{{- $_ = set $e "bootstrap" (print (include "gregor.name" $) "." .) }}
{{- end }}
{{- end }}
{{- toJson $e }}
{{- end }}

{{/* The arguments of a node with both listeners. The first keeps the name that it has without the second. */}}
{{- define "gregor.externalArguments" -}}
{{- $e := include "gregor.external" . | fromJson }}
{{- $protocol := ternary "SASL_SSL" "PLAINTEXT" .Values.security.enabled }}
- --listen={{ $protocol }}://0.0.0.0:9092
- --listen=EXTERNAL://{{ ternary "0.0.0.0" "127.0.0.1" $e.exposed }}:9094
- --set=listener.security.protocol.map={{ $protocol }}:{{ $protocol }},EXTERNAL:{{ $protocol }}
- --advertise={{ $protocol }}://$(POD_NAME).{{ include "gregor.domain" . }}:9092
{{- if $e.readsServices }}
- --kubernetes-service=EXTERNAL=$(POD_NAME)-external
{{- if .Values.security.enabled }}
- --kubernetes-bootstrap={{ include "gregor.name" . }}-external
{{- end }}
{{- else if $e.domain }}
- --advertise=EXTERNAL://$(POD_NAME).{{ $e.domain }}:{{ $e.port }}
{{- else if $e.host }}
- --advertise=EXTERNAL://{{ $e.host }}:{{ add1 $e.port }}+$(POD_INDEX)
{{- else }}
- --advertise=EXTERNAL://localhost:{{ $e.port }}+$(POD_INDEX)
{{- end }}
{{- if and .Values.security.enabled $e.bootstrap }}
# On the command line, this flag replaces its variable.
- --certificate-name={{ $e.bootstrap }},$(GREGOR_CERTIFICATE_NAME)
{{- end }}
{{- end }}

{{/* The commands with which an outside client connects. */}}
{{- define "gregor.externalNotes" -}}
{{- $name := include "gregor.name" . }}
{{- $e := include "gregor.external" . | fromJson }}
{{- $kubectl := print "kubectl -n " .Release.Namespace }}
{{- $host := $e.bootstrap | default "localhost" }}
{{- if $e.domain -}}
The names {{ $e.bootstrap }}, {{ $name }}-0.{{ $e.domain }} and so on must lead to the Services {{ $name }}-external, {{ $name }}-0-external and so on.
{{ end -}}
Connect from outside Kubernetes:
{{- if not $e.exposed }}
{{- range $i := until (int .Values.nodes) }}
  {{ $kubectl }} port-forward {{ $name }}-{{ $i }} {{ add $e.port $i }}:9094 &
{{- end }}
{{- else if $e.readsServices }}
{{- $host = "$host" }}
  {{ $kubectl }} wait service/{{ $name }}-external --for=jsonpath='{.status.loadBalancer.ingress}' --timeout=10m
  host=$({{ $kubectl }} get service {{ $name }}-external -o go-template='{{ "{{with index .status.loadBalancer.ingress 0}}{{or .hostname .ip}}{{end}}" }}')
{{- end }}
{{- if .Values.security.enabled }}
  {{ $kubectl }} get secret {{ $name }}-keys -o jsonpath='{.data.ca\.pem}' | base64 -d > ca.pem
  {{ $kubectl }} get secret {{ $name }}-keys -o jsonpath='{.data.admin\.properties}' | base64 -d | sed "s|/keys/|$PWD/|" > admin.properties
  GREGOR_CLIENT=admin.properties gregor status -b {{ $host }}:{{ $e.port }}
{{- else }}
  gregor status -b {{ $host }}:{{ $e.port }}
{{- end }}
{{- end }}
