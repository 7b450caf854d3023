# SPDX-License-Identifier: Apache-2.0
# The one address for clients. Coordinators relay loads and reads to the participants.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "tidegate.name" . }}
  labels: {{- include "tidegate.labels" . | nindent 4 }}
  annotations: {{ toJson .Values.service.annotations }}
spec:
  type: {{ .Values.service.type }}
  {{- with .Values.service.loadBalancerSourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  selector: {{- include "tidegate.selector" (list . "coordinator") | nindent 4 }}
  ports:
    - {name: http, port: {{ .Values.service.httpPort }}, targetPort: http}
    - {name: mysql, port: {{ .Values.service.mysqlPort }}, targetPort: mysql}
    {{- with .Values.coordinator.options.plain_http_port }}
    - {name: plain-http, port: {{ . }}}
    {{- end }}
