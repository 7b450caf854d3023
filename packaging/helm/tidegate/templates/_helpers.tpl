{{/* SPDX-License-Identifier: Apache-2.0 */}}

{{/* The prefix of every object's name, and the name of the clients' Service. */}}
{{- define "tidegate.name" -}}
{{ .Release.Name }}{{ if not (contains "tidegate" .Release.Name) }}-tidegate{{ end }}
{{- end }}

{{- define "tidegate.domain" -}}
{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{/* Without a version, so that a new chart alone restarts no pod. */}}
{{- define "tidegate.labels" -}}
app.kubernetes.io/name: tidegate
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{/* Takes a list of the top-level context and a role. */}}
{{- define "tidegate.selector" -}}
{{ include "tidegate.labels" (first .) }}
app.kubernetes.io/component: {{ last . }}
{{- end }}

{{/* With the nodes' labels, mirrors could reach the internal ports. */}}
{{- define "tidegate.mirrorLabels" -}}
app.kubernetes.io/name: tidegate-mirror
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "tidegate.secret" -}}
{{ .Values.existingSecret | default (include "tidegate.name" .) }}
{{- end }}

{{- define "tidegate.serviceAccount" -}}
{{- $own := printf "%s-participant" (include "tidegate.name" .) }}
{{- .Values.serviceAccount.name | default (ternary $own "default" .Values.serviceAccount.create) }}
{{- end }}

{{- define "tidegate.tlsSecret" -}}
{{ .Values.tls.existingSecret | default (printf "%s-tls" (include "tidegate.name" .)) }}
{{- end }}

{{/* The names and addresses in the generated certificate, separated by spaces. */}}
{{- define "tidegate.tlsHosts" -}}
{{- $name := include "tidegate.name" . }}
{{- $domain := include "tidegate.domain" . }}
{{- $name }} {{ $name }}.{{ .Release.Namespace }} {{ $name }}.{{ .Release.Namespace }}.svc
{{- range list "%s.%s" "*.%s-coordinator.%s" "*.%s-participant.%s" }} {{ printf . $name $domain }}{{ end }}
{{- range concat (list "localhost" "127.0.0.1") .Values.tls.hosts }} {{ . }}{{ end }}
{{- end }}

{{/* Takes a role. The ports are the servers' defaults. */}}
{{- define "tidegate.ports" -}}
{{- if eq . "coordinator" -}}
{http: 8030, mysql: 9030, raft: 9010, rpc: 9020}
{{- else -}}
{http: 8040, rpc: 8060, thrift: 9060}
{{- end }}
{{- end }}
