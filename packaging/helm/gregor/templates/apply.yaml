{{- $name := include "gregor.name" . }}
{{- $users := .Values.users }}
{{- if and $users (not .Values.security.enabled) }}
{{- fail "users need a secure cluster: set security.enabled=true" }}
{{- end }}
{{- if and .Values.security.enabled .Values.metrics.podMonitor }}
{{- range $users }}
{{- if eq .name "prometheus" }}
{{- fail "the PodMonitor logs in as the user prometheus: remove that name from users" }}
{{- end }}
{{- end }}
{{- $prometheus := dict "name" "prometheus" "secret" (print $name "-keys") "key" "metrics-password" }}
{{- $users = set $prometheus "rights" (list "describe=cluster") | append $users }}
{{- end }}
{{- if or $users .Values.topics .Values.apply }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-apply
  labels: {{- include "gregor.labels" . | nindent 4 }}
data:
  cluster.yaml: |
    {{- range .Values.topics }}
    ---
    topics:
      - name: {{ include "gregor.value" .name | quote }}
        {{- /* With an explicit replication factor, the command fails and runs again until enough nodes have joined. */}}
        replication: {{ .replicas | default (min 3 $.Values.nodes) }}
        {{- with .partitions }}
        partitions: {{ . }}
        {{- end }}
        config: {{ .config | default dict | toJson }}
    {{- end }}
    {{- range $i, $user := $users }}
    ---
    users:
      - {name: {{ quote .name }}, password: {file: /keys/password-{{ $i }}}}
    {{- if or .produce .consume .groups .rights .admin }}
    acls:
      - principal: {{ print "User:" .name | quote }}
        admin: {{ .admin | default false }}
        rights: {{ .rights | default list | toJson }}
        {{- range $field, $names := pick . "produce" "consume" "groups" }}
        {{ $field }}: {{ join "," $names | splitList "," | compact | toJson }}
        {{- end }}
    {{- end }}
    {{- end }}
    {{- with .Values.apply }}
    ---
    {{- toPrettyJson . | nindent 4 }}
    {{- end }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-apply
  {{- include "gregor.hook" . | nindent 2 }}
spec:
  backoffLimit: 20
  template:
    spec:
      {{- include "gregor.pod" . | nindent 6 }}
      automountServiceAccountToken: false
      restartPolicy: OnFailure
      containers:
        - name: apply
          {{- include "gregor.client" . | nindent 10 }}
          args: [apply, --file=/apply/cluster.yaml, --yes, --set-secrets, --keep-topics={{ not .Values.alterTopics }}]
          volumeMounts:
            - {name: apply, mountPath: /apply, readOnly: true}
            {{- if .Values.security.enabled }}
            - {name: keys, mountPath: /keys, readOnly: true}
            {{- end }}
      volumes:
        - {name: apply, configMap: {name: {{ $name }}-apply}}
        {{- if .Values.security.enabled }}
        - name: keys
          projected:
            sources:
              - {{ include "gregor.adminFiles" . }}
              {{- range $i, $user := $users }}
              - secret:
                  name: {{ quote .secret }}
                  items: [{key: {{ .key | default "password" | quote }}, path: password-{{ $i }}}]
              {{- end }}
        {{- end }}
{{- end }}
