{{- /* SPDX-License-Identifier: Apache-2.0 */}}
{{- $name := include "tidegate.name" . }}
{{- if .Values.serviceAccount.create }}
# Only participants run jobs, so only they have this identity.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "tidegate.serviceAccount" . | quote }}
  labels: {{- include "tidegate.labels" . | nindent 4 }}
  annotations: {{ toJson .Values.serviceAccount.annotations }}
automountServiceAccountToken: false
{{- end }}

{{- if .Values.networkPolicy.enabled }}
{{- $nodes := dict "podSelector" (dict "matchLabels" (include "tidegate.labels" . | fromYaml)) }}
{{- range $role := list "coordinator" "participant" }}
{{- $options := (get $.Values $role).options }}
{{- $ports := omit (include "tidegate.ports" $role | fromYaml) "raft" "rpc" }}
{{- $_ := set $ports "plain" $options.plain_http_port }}
{{- if hasKey $options "thrift_port" }}
  {{- $_ := set $ports "thrift" $options.thrift_port }}
{{- end }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}-{{ $role }}
  labels: {{- include "tidegate.selector" (list $ $role) | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "tidegate.selector" (list $ $role) | nindent 6 }}
  policyTypes: [Ingress{{ if $.Values.networkPolicy.egress }}, Egress{{ end }}]
  ingress:
    - from: [{{ toJson $nodes }}]
    - ports:
        {{- range $ports }}
        {{- if int . }}
        - port: {{ int . }}
        {{- end }}
        {{- end }}
      {{- with $.Values.networkPolicy.clients }}
      {{- $mirrors := dict "podSelector" (dict "matchLabels" (include "tidegate.mirrorLabels" $ | fromYaml)) }}
      from: {{ ternary . (append . $mirrors) (empty $.Values.mirrors) | toJson }}
      {{- end }}
  {{- with $.Values.networkPolicy.egress }}
  egress:
    - to: [{{ toJson $nodes }}]
    - ports: [{port: 53, protocol: UDP}, {port: 53, protocol: TCP}]
    {{- if eq $role "participant" }}
    {{- range . }}
    - {{ toJson . }}
    {{- end }}
    {{- end }}
  {{- end }}
{{- end }}
{{- end }}
