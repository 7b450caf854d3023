{{- /* SPDX-License-Identifier: Apache-2.0 */}}
{{- $name := include "tidegate.name" . }}
{{- $labels := merge (include "tidegate.labels" . | fromYaml) .Values.monitoring.labels }}
{{- if .Values.monitoring.serviceMonitor }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ $name }}
  labels: {{ toJson $labels }}
spec:
  selector:
    matchLabels: {{- include "tidegate.labels" . | nindent 6 }}
    matchExpressions: # only the headless Services
      - {key: app.kubernetes.io/component, operator: Exists}
  endpoints:
    - port: http
      {{- if .Values.tls.enabled }}
      scheme: https
      tlsConfig:
        serverName: {{ $name }}.{{ include "tidegate.domain" . }}
        ca:
          secret: {name: {{ include "tidegate.tlsSecret" . | quote }}, key: ca.crt}
      {{- end }}
      relabelings: # the alerts and the dashboard rely on these labels
        - targetLabel: job
          sourceLabels: [__meta_kubernetes_service_label_app_kubernetes_io_component]
          replacement: tidegate-$1
        - {targetLabel: cluster, replacement: {{ .Release.Namespace }}/{{ .Release.Name }}}
        - {targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
{{- end }}
{{- if .Values.monitoring.alerts }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name }}
  labels: {{ toJson $labels }}
spec: {{- .Files.Get "alerts.yml" | nindent 2 }}
{{- end }}
