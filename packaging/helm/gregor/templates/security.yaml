{{- if and .Values.security.enabled .Values.security.createSecret }}
{{- $name := print (include "gregor.name" .) "-keys" }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  labels: {{- include "gregor.labels" . | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep # the volumes outlive the release, and need these keys
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    argocd.argoproj.io/compare-options: IgnoreExtraneous
data:
  {{- with (lookup "v1" "Secret" .Release.Namespace $name).data }}
  {{- toYaml . | nindent 2 }}
  {{- else }}
  {{- $authority := genPrivateKey "ecdsa" | genCAWithKey (print "Gregor cluster " (include "gregor.name" .)) 3650 }}
  {{- $password := randAlphaNum 26 }}
  ca.pem: {{ b64enc $authority.Cert }}
  ca.key: {{ b64enc $authority.Key }}
  admin-password: {{ b64enc $password }}
  admin.properties: {{ include "gregor.adminSettings" $password | b64enc }}
  metrics-user: {{ b64enc "prometheus" }}
  metrics-password: {{ randAlphaNum 26 | b64enc }}
  {{- end }}
{{- end }}
