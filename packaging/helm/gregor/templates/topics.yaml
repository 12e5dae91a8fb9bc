{{- $name := include "gregor.name" . }}
{{- if .Values.topics }}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-topics
  labels: {{- include "gregor.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: post-install,post-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 20
  template:
    spec:
      {{- include "gregor.pod" . | nindent 6 }}
      restartPolicy: OnFailure
      containers:
        {{- range $i, $topic := .Values.topics }}
        - name: topic-{{ $i }}
          {{- include "gregor.container" $ | nindent 10 }}
          args:
            - topic
            - create
            - {{ quote .name }}
            - --if-not-exists
            - --bootstrap={{ $name }}:9092
            # With an explicit replication factor, the command fails and runs again until enough nodes have joined.
            - --replication={{ .replicas | default (min 3 $.Values.nodes) }}
            {{- with .partitions }}
            - --partitions={{ . }}
            {{- end }}
            {{- range $key, $value := .config }}
            - {{ printf "--config=%s=%s" $key (include "gregor.value" $value) | quote }}
            {{- end }}
        {{- end }}
{{- end }}
