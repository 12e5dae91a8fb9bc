{{- /*
The first Job empties the pods that are about to go, and stops the upgrade if it cannot, or if an update would lose the
quorum. The second removes their nodes from the cluster afterwards.

An upgrade runs neither if Helm sees that all pods are ready, and stay.
But "helm template" cannot look at the StatefulSet, and nobody knows
yet from how many pods a rollback will come back to this revision. In those cases, the Jobs find out for themselves.
*/}}
{{- $name := include "gregor.name" . }}
{{- $found := lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- $running := $found.spec }}
{{- $isAtRisk := and $running (not .Values.allowQuorumLoss) (lt (dig "status" "readyReplicas" 0 $found | int) (int $running.replicas)) }}
{{- $shrinks := and $running (gt (int $running.replicas) (int .Values.nodes)) }}
{{- if ne (toString .Values.drainOnScaleDown) "false" }}
{{- range $phase, $job := dict "pre" "drain" "post" "remove" }}
{{- $hooks := list (print $phase "-rollback") }}
{{- if or (empty $running) $shrinks (and $isAtRisk (eq $phase "pre")) }}
{{- $hooks = prepend $hooks (print $phase "-upgrade") }}
{{- end }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-{{ $job }}-{{ $.Values.nodes }}
  labels: {{- include "gregor.labels" $ | nindent 4 }}
  annotations:
    helm.sh/hook: {{ join "," $hooks }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: {{ ternary 0 6 (eq $phase "pre") }}
  ttlSecondsAfterFinished: 600
  template:
    spec:
      {{- include "gregor.pod" $ | nindent 6 }}
      automountServiceAccountToken: false
      restartPolicy: Never
      containers:
        - name: {{ $job }}
          {{- include "gregor.client" $ | nindent 10 }}
          args:
            - cluster
            - shrink
            - {{ quote $.Values.nodes }}
            - --domain={{ include "gregor.domain" $ }}
            - --timeout=30s
            {{- if not $shrinks }}
            - --allow-outage
            {{- end }}
            {{- if and (eq $phase "pre") (not $.Values.allowQuorumLoss) }}
            - --before-update
            {{- end }}
            {{- if eq $phase "post" }}
            - --remove
            - --discard-trash # the first Job has checked it
            {{- end }}
          resources:
            requests: {cpu: 50m, memory: 128Mi}
            limits: {memory: 1Gi}
          {{- if $.Values.security.enabled }}
          volumeMounts:
            - {name: keys, mountPath: /keys, readOnly: true}
      volumes:
        - name: keys
          projected:
            sources:
              {{- /* Argo CD also runs the first Job before the installation, when there is no Secret yet. */}}
              - {{ include "gregor.adminFiles" $ | fromJson | merge (dict "secret" (dict "optional" true)) | toJson }}
          {{- end }}
{{- end }}
{{- end }}
