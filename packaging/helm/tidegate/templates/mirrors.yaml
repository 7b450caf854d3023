{{- /* SPDX-License-Identifier: Apache-2.0 */}}
{{- $name := include "tidegate.name" . }}
{{- range $key, $mirror := .Values.mirrors }}
{{- $selector := merge (dict "tidegate/mirror" $key) (include "tidegate.mirrorLabels" $ | fromYaml) }}
{{- $secret := quote $mirror.existingSecret }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}-mirror-{{ $key }}
  labels: {{ toJson $selector }}
spec:
  replicas: 1
  strategy: {type: Recreate} # a second mirror would only wait for the first
  selector:
    matchLabels: {{ toJson $selector }}
  template:
    metadata:
      labels: {{ merge (dict) $selector ($mirror.podLabels | default dict) | toJson }}
      annotations: {{ $mirror.podAnnotations | default dict | toJson }}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false # their variables could start with TIDEGATE_
      securityContext: {{ toJson $.Values.podSecurityContext }}
      {{- with $.Values.image.pullSecrets }}
      imagePullSecrets:
        {{- range . }}
        - name: {{ quote . }}
        {{- end }}
      {{- end }}
      {{- range $field, $value := pick $mirror "nodeSelector" "tolerations" "priorityClassName" }}
      {{ $field }}: {{ toJson $value }}
      {{- end }}
      containers:
        - name: mirror
          image: {{ printf "%s:%s" $.Values.image.repository ($.Values.image.tag | default $.Chart.AppVersion) | quote }}
          imagePullPolicy: {{ $.Values.image.pullPolicy }}
          command: [tidegate, mirror]
          args: {{ concat (list "$(SOURCE)" ($mirror.database | default $key)) ($mirror.flags | default list) | toJson }}
          env:
            - name: SOURCE
              valueFrom: {secretKeyRef: {name: {{ $secret }}, key: source}}
            - name: PGPASSWORD
              valueFrom: {secretKeyRef: {name: {{ $secret }}, key: source-password, optional: true}}
            - name: TIDEGATE_USER
              valueFrom: {secretKeyRef: {name: {{ $secret }}, key: user}}
            - name: TIDEGATE_PASSWORD
              valueFrom: {secretKeyRef: {name: {{ $secret }}, key: password}}
            - name: TIDEGATE_URL
              value: {{ $name }}.{{ include "tidegate.domain" $ }}:{{ $.Values.service.httpPort }}
            {{- if $.Values.tls.enabled }}
            - {name: TIDEGATE_CA_FILE, value: /etc/tidegate/tls/ca.crt}
            {{- end }}
            - {name: TMPDIR, value: /var/tmp}
            {{- range $mirror.env }}
            - {{ toJson . }}
            {{- end }}
          {{- with $mirror.resources }}
          resources: {{ toJson . }}
          {{- else }}
          resources: {requests: {cpu: 250m, memory: 512Mi}, limits: {memory: 512Mi}}
          {{- end }}
          securityContext: {{ toJson $.Values.securityContext }}
          terminationMessagePolicy: FallbackToLogsOnError
          volumeMounts:
            - {name: tmp, mountPath: /var/tmp}
            - {name: secrets, mountPath: /etc/tidegate/mirror, readOnly: true}
            {{- if $.Values.tls.enabled }}
            - {name: tls, mountPath: /etc/tidegate/tls, readOnly: true}
            {{- end }}
      volumes:
        - name: tmp
          emptyDir: {sizeLimit: {{ $mirror.tmpSize | default "20Gi" }}}
        - name: secrets
          secret: {secretName: {{ $secret }}, defaultMode: 288} # 0440
        {{- if $.Values.tls.enabled }}
        - name: tls # without the nodes' key
          secret:
            secretName: {{ include "tidegate.tlsSecret" $ | quote }}
            items: [{key: ca.crt, path: ca.crt}]
        {{- end }}
{{- end }}
