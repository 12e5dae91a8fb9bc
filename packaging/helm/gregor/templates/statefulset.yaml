{{- $name := include "gregor.name" . }}
{{- $domain := include "gregor.domain" . }}
{{- $external := include "gregor.external" . | fromJson }}
{{- $hosts := include "gregor.serviceNames" . | splitList "," }}
{{- $hosts = append $hosts .Values.console.ingress.host | compact }}
{{- $scheme := ternary "HTTPS" "HTTP" .Values.security.enabled }}
{{- /* An upgrade with --reuse-values lacks the values that the earlier chart did not have. */}}
{{- $bucket := .Values.bucket | default dict }}
{{- $readsNodes := include "gregor.readsNodes" . }}
{{- $audience := .Values.security.serviceAccountAudience }}
{{- if and $audience (not .Values.security.enabled) }}
{{- fail "security.serviceAccountAudience needs a secure cluster: set security.enabled=true" }}
{{- end }}
{{- $ownVariables := dict }}
{{- range .Values.env }}
{{- $_ := set $ownVariables .name true }}
{{- end }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{- include "gregor.labels" . | nindent 4 }}
spec:
  replicas: {{ .Values.nodes }}
  serviceName: {{ $name }}-nodes
  # No pod is ready until most voters run, so all must start together. Updates still replace one pod at a time, but do
  # not wait for those with lower numbers; see shrink.yaml.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- include "gregor.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "gregor.labels" . | nindent 8 }}
        {{- with .Values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
        {{- if has "strimzi" .Values.metrics.names }}
        strimzi.io/cluster: {{ $name }}
        strimzi.io/name: {{ $name }}-kafka
        {{- end }}
    spec:
      {{- include "gregor.pod" . | nindent 6 }}
      automountServiceAccountToken: {{ or $readsNodes $external.readsServices $audience | empty | not }}
      {{- with include "gregor.account" . }}
      serviceAccountName: {{ . | quote }}
      {{- end }}
      terminationGracePeriodSeconds: 180
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            {{- range list "kubernetes.io/hostname" "topology.kubernetes.io/zone" }}
            - weight: 100
              podAffinityTerm:
                topologyKey: {{ . }}
                labelSelector:
                  matchLabels: {{- include "gregor.selector" $ | nindent 20 }}
            {{- end }}
      containers:
        - name: gregor
          {{- include "gregor.container" . | nindent 10 }}
          args:
            - start
            {{- if .Values.security.enabled }}
            - --authority=/keys
            - --admin-password-file=/keys/admin-password
            {{- else }}
            - --insecure
            {{- end }}
            - --node-id=$(POD_INDEX)
            {{- if $external.type }}
            {{- include "gregor.externalArguments" . | trim | nindent 12 }}
            {{- else }}
            - --advertise=$(POD_NAME).{{ $domain }}:9092
            {{- end }}
            {{- if $readsNodes }}
            - --kubernetes-node=$(NODE_NAME)
            {{- end }}
            {{- with $audience }}
            - {{ print "--set=sasl.oauthbearer.kubernetes.audience=" . | quote }}
            {{- end }}
            - --join={{ include "gregor.seeds" . }}
            - --create-cluster={{ .Values.createCluster }}
            {{- if and .Values.createCluster (lt (int .Values.nodes) 3) }}
            - --cluster-size={{ max 1 .Values.nodes }}
            {{- end }}
            - --cluster-name={{ $name }}.{{ .Release.Namespace }}
            - --set=console.name={{ $name }}
            - --set=console.hosts={{ join "," $hosts }}
            {{- with $bucket.url }}
            - {{ print "--bucket=" . | quote }}
            {{- end }}
            {{- if $bucket.keySecret }}
            - --bucket-key=/bucket-key/key
            {{- end }}
            {{- range $key, $value := .Values.config }}
            - {{ printf "--set=%s=%s" $key (include "gregor.value" $value) | quote }}
            {{- end }}
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_INDEX
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}
            {{- if $readsNodes }}
            - name: NODE_NAME
              valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
            {{- end }}
            {{- if not (hasKey $ownVariables "GREGOR_BROKER_RACK") }}
            # From Kubernetes 1.35, a pod gets this label from its machine. Before that, the variable is empty.
            - name: GREGOR_BROKER_RACK
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}
            {{- end }}
            {{- if and .Values.security.enabled (not (hasKey $ownVariables "GREGOR_CERTIFICATE_NAME")) }}
            # An image from before this flag ignores the variable, but would refuse the flag.
            - {name: GREGOR_CERTIFICATE_NAME, value: {{ include "gregor.serviceNames" . | quote }}}
            {{- end }}
            {{- if not (hasKey $ownVariables "GREGOR_POSTGRES") }}
            - {name: GREGOR_POSTGRES, value: "0.0.0.0:9432"}
            {{- end }}
            {{- if $bucket.azureTokenSecret }}
            - {name: AZURE_STORAGE_SAS_TOKEN_FILE, value: /azure-token/token}
            {{- end }}
            {{- with .Values.env }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            - {name: kafka, containerPort: 9092}
            - {name: http, containerPort: 9464}
            - {name: postgres, containerPort: 9432}
            {{- if $external.type }}
            - {name: external, containerPort: 9094}
            {{- end }}
          # There is no startup probe: /livez succeeds while the node starts, which may take any time.
          livenessProbe:
            httpGet: {path: /livez, port: http, scheme: {{ $scheme }}}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          # The disruption budget counts the pods that are ready, so a pod that fails must soon stop counting.
          readinessProbe:
            httpGet: {path: /readyz, port: http, scheme: {{ $scheme }}}
            {{- if gt (int .Values.nodes) 1 }}
            # Others may still have the pod's old address. Unlike minReadySeconds, this also holds back evictions.
            initialDelaySeconds: {{ add 5 (hasKey .Values "dnsCacheSeconds" | ternary .Values.dnsCacheSeconds 30) }}
            {{- end }}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 3
          resources: {{ toJson .Values.resources }}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: tmp, mountPath: /tmp}
            {{- if .Values.security.enabled }}
            - {name: keys, mountPath: /keys, readOnly: true}
            {{- end }}
            {{- if $bucket.keySecret }}
            - {name: bucket-key, mountPath: /bucket-key, readOnly: true}
            {{- end }}
            {{- if $bucket.azureTokenSecret }}
            - {name: azure-token, mountPath: /azure-token, readOnly: true}
            {{- end }}
      volumes:
        - {name: tmp, emptyDir: {}}
        {{- if .Values.security.enabled }}
        - {name: keys, secret: {secretName: {{ $name }}-keys, defaultMode: 0440}}
        {{- end }}
        {{- with $bucket.keySecret }}
        - {name: bucket-key, secret: {secretName: {{ . | quote }}, defaultMode: 0440}}
        {{- end }}
        {{- with $bucket.azureTokenSecret }}
        - {name: azure-token, secret: {secretName: {{ . | quote }}, defaultMode: 0440}}
        {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.class }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.storage.size }}
