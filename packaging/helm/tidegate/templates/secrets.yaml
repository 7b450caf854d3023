{{- /* SPDX-License-Identifier: Apache-2.0
Generated secrets are read back at each upgrade, and outlive the release as its volumes do. They are
immutable, so a tool that cannot read them back fails instead of giving each pod other ones. */}}
{{- $name := include "tidegate.name" . }}
{{- if not .Values.existingSecret }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  labels: {{- include "tidegate.labels" . | nindent 4 }}
  annotations: {helm.sh/resource-policy: keep}
immutable: true
data:
  {{- with (lookup "v1" "Secret" .Release.Namespace $name).data }}
  {{- toYaml . | nindent 2 }}
  {{- else }}
  root-password: {{ randAlphaNum 32 | b64enc }}
  cluster-secret: {{ randAlphaNum 64 | b64enc }}
  {{- end }}
{{- end }}

{{- if and .Values.tls.enabled (not .Values.tls.existingSecret) }}
{{- $ca := dict }}
{{- with (lookup "v1" "Secret" .Release.Namespace (printf "%s-ca" $name)).data }}
  {{- $ca = buildCustomCert (get . "tls.crt") (get . "tls.key") }}
{{- else }}
  {{- $ca = genCA (printf "Tidegate CA %s" (randAlphaNum 8)) 3650 }}
{{- end }}
---
# No pod mounts this one.
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}-ca
  labels: {{- include "tidegate.labels" . | nindent 4 }}
  annotations: {helm.sh/resource-policy: keep}
type: kubernetes.io/tls
immutable: true
data:
  tls.crt: {{ b64enc $ca.Cert }}
  tls.key: {{ b64enc $ca.Key }}
---
{{- $hosts := include "tidegate.tlsHosts" . }}
{{- $old := lookup "v1" "Secret" .Release.Namespace (include "tidegate.tlsSecret" .) }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "tidegate.tlsSecret" . }}
  labels: {{- include "tidegate.labels" . | nindent 4 }}
  annotations: {tidegate/hosts: {{ quote $hosts }}}
type: kubernetes.io/tls
data:
  {{- if eq (dig "metadata" "annotations" "tidegate/hosts" "" $old) $hosts }}
  {{- toYaml $old.data | nindent 2 }}
  {{- else }}
  {{- $addresses := list }}
  {{- $names := list }}
  {{- range splitList " " $hosts }}
    {{- if regexMatch "^[0-9.]+$|:" . }}
      {{- $addresses = append $addresses . }}
    {{- else }}
      {{- $names = append $names . }}
    {{- end }}
  {{- end }}
  {{- $node := genSignedCert $name $addresses $names 3650 $ca }}
  ca.crt: {{ b64enc $ca.Cert }}
  tls.crt: {{ b64enc $node.Cert }}
  tls.key: {{ b64enc $node.Key }}
  {{- end }}
{{- end }}
