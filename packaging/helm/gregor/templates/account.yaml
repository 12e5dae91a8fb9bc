{{- $name := include "gregor.name" . }}
{{- $values := .Values.serviceAccount | default dict }}
{{- $account := include "gregor.account" . }}
{{- $subjects := list (dict "kind" "ServiceAccount" "name" $account "namespace" .Release.Namespace) }}
{{- if or $values.create (and $account (not $values.name)) }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $account | quote }}
  labels: {{- include "gregor.labels" . | nindent 4 }}
  annotations: {{ toJson ($values.annotations | default dict) }}
{{- end }}
{{- if include "gregor.readsNodes" . }}
{{- /* These two belong to no namespace, so their name has it. */}}
{{- $role := printf "%s.%s-zones" $name .Release.Namespace }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $role }}
  labels: {{- include "gregor.labels" . | nindent 4 }}
rules:
  - {apiGroups: [""], resources: [nodes], verbs: [get]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $role }}
  labels: {{- include "gregor.labels" . | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ $role }}}
subjects: {{ toJson $subjects }}
{{- end }}
{{- if (include "gregor.external" . | fromJson).readsServices }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}-addresses
  labels: {{- include "gregor.labels" . | nindent 4 }}
rules:
  - apiGroups: [""]
    resources: [services]
    verbs: [get]
    resourceNames:
      - {{ $name }}-external
      {{- range until (int .Values.nodes) }}
      - {{ $name }}-{{ . }}-external
      {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}-addresses
  labels: {{- include "gregor.labels" . | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}-addresses}
subjects: {{ toJson $subjects }}
{{- end }}
