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
{{- if $users }}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-users
  {{- include "gregor.hook" . | nindent 2 }}
spec:
  backoffLimit: 20
  template:
    spec:
      {{- include "gregor.pod" . | nindent 6 }}
      restartPolicy: OnFailure
      containers:
        {{- range $i, $user := $users }}
        - name: user-{{ $i }}
          {{- include "gregor.client" $ | nindent 10 }}
          args: [user, create, {{ quote .name }}, --replace, --password-file=/keys/password-{{ $i }}]
        {{- if or .produce .consume .groups .rights .admin }}
        - name: allow-{{ $i }}
          {{- include "gregor.client" $ | nindent 10 }}
          args:
            - user
            - allow
            - {{ quote .name }}
            {{- range $flag, $values := dict "produce" .produce "consume" .consume "group" .groups "right" .rights }}
            {{- range $values }}
            - {{ printf "--%s=%s" $flag . | quote }}
            {{- end }}
            {{- end }}
            {{- if .admin }}
            - --admin
            {{- end }}
        {{- end }}
        {{- end }}
      volumes:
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
