{{- /* SPDX-License-Identifier: Apache-2.0 */}}
{{- $name := include "tidegate.name" . }}
{{- $domain := include "tidegate.domain" . }}
{{- $scheme := ternary "HTTPS" "HTTP" .Values.tls.enabled }}
{{- $peers := list }}
{{- range until (int .Values.coordinator.replicas) }}
  {{- $peers = append $peers (printf "%s-coordinator-%d.%s-coordinator.%s:9020" $name . $name $domain) }}
{{- end }}
# This option is not in the pod templates, so that adding coordinators restarts nothing. Running nodes
# learn of them from the leader.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-coordinators
  labels: {{- include "tidegate.labels" . | nindent 4 }}
data:
  coordinators: {{ join "," $peers | quote }}

{{- range $role := list "coordinator" "participant" }}
{{- $values := get $.Values $role }}
{{- $selector := include "tidegate.selector" (list $ $role) }}
{{- $ports := include "tidegate.ports" $role | fromYaml }}
{{- $removal := ternary (int $.Values.endpointRemovalSeconds) 0 (eq $role "coordinator") }}
{{- $options := dict
      "data_dir" "/var/lib/tidegate"
      "host" "0.0.0.0"
      "drain_s" $.Values.drainSeconds
      "root_password_file" "/etc/tidegate/secrets/root-password"
      "cluster_secret_file" "/etc/tidegate/secrets/cluster-secret" }}
{{- if eq $role "coordinator" }}
  {{- $options = merge $options (dict "bootstrap" true "mysql_port" $ports.mysql) }}
{{- end }}
{{- $annotations := deepCopy $values.podAnnotations }}
{{- if $.Values.tls.enabled }}
  {{- $options = merge $options (dict
        "tls_ca_file" "/etc/tidegate/tls/ca.crt"
        "tls_cert_file" "/etc/tidegate/tls/tls.crt"
        "tls_key_file" "/etc/tidegate/tls/tls.key") }}
  {{- $_ := set $annotations "tidegate/tls-hosts" (join " " $.Values.tls.hosts) }}
{{- end }}
{{- range $option, $value := $values.options }}
  {{- $_ := set $options $option $value }}
{{- end }}
---
# Gives each pod its name. Nodes must reach each other before they can be ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-{{ $role }}
  labels: {{- $selector | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- $selector | nindent 4 }}
  ports:
    {{- range $port, $number := $ports }}
    - {name: {{ $port }}, port: {{ $number }}}
    {{- end }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}-{{ $role }}
  labels: {{- $selector | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- $selector | nindent 6 }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}-{{ $role }}
  labels: {{- $selector | nindent 4 }}
  annotations: {tidegate/tls: {{ quote $.Values.tls.enabled }}}
spec:
  serviceName: {{ $name }}-{{ $role }}
  replicas: {{ $values.replicas }}
  podManagementPolicy: Parallel # no pod is ready without the others; updates still take one at a time
  minReadySeconds: {{ $.Values.minReadySeconds }}
  persistentVolumeClaimRetentionPolicy: {whenDeleted: Retain, whenScaled: Retain}
  selector:
    matchLabels: {{- $selector | nindent 6 }}
  template:
    metadata:
      labels: {{ merge (fromYaml $selector) $values.podLabels | toJson }}
      annotations: {{ toJson $annotations }}
    spec:
      {{- if eq $role "participant" }}
      serviceAccountName: {{ include "tidegate.serviceAccount" $ | quote }}
      {{- end }}
      automountServiceAccountToken: false
      enableServiceLinks: false # their variables could start with TIDEGATE_
      terminationGracePeriodSeconds: {{ add $removal $.Values.drainSeconds 20 }}
      securityContext: {{ toJson $.Values.podSecurityContext }}
      {{- with $.Values.image.pullSecrets }}
      imagePullSecrets:
        {{- range . }}
        - name: {{ quote . }}
        {{- end }}
      {{- end }}
      {{- range $key, $value := pick $values "nodeSelector" "tolerations" "priorityClassName" }}
      {{- if $value }}
      {{ $key }}: {{ toJson $value }}
      {{- end }}
      {{- end }}
      {{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" (fromYaml $selector)) }}
      affinity:
        podAntiAffinity:
          {{- if eq $.Values.antiAffinity "required" }}
          requiredDuringSchedulingIgnoredDuringExecution: [{{ toJson $term }}]
          {{- else }}
          preferredDuringSchedulingIgnoredDuringExecution:
            - {weight: 100, podAffinityTerm: {{ toJson $term }}}
          {{- end }}
      topologySpreadConstraints:
        - topologyKey: {{ $.Values.zones.topologyKey }}
          whenUnsatisfiable: {{ $.Values.zones.whenUnsatisfiable }}
          maxSkew: 1
          {{- with $.Values.zones.minimum }}
          minDomains: {{ . }}
          {{- end }}
          labelSelector: {{ toJson $term.labelSelector }}
      containers:
        - name: {{ $role }}
          image: {{ printf "%s:%s" $.Values.image.repository ($.Values.image.tag | default $.Chart.AppVersion) | quote }}
          imagePullPolicy: {{ $.Values.image.pullPolicy }}
          command: [tidegate-{{ $role }}]
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: TIDEGATE_ADVERTISE_HOST
              value: $(POD_NAME).{{ $name }}-{{ $role }}.{{ $domain }}
            - name: TIDEGATE_COORDINATORS
              valueFrom: {configMapKeyRef: {name: {{ $name }}-coordinators, key: coordinators}}
            - name: TIDEGATE_ZONE
              valueFrom:
                fieldRef:
                  {{- if eq $.Values.zones.from "node" }}
                  fieldPath: spec.nodeName
                  {{- else }}
                  fieldPath: metadata.labels['{{ $.Values.zones.topologyKey }}']
                  {{- end }}
            {{- range $option, $value := $options }}
            {{- /* toJson prints a large number without an exponent. */}}
            - name: TIDEGATE_{{ upper $option }}
              value: {{ ternary $value (toJson $value) (kindIs "string" $value) | replace "$" "$$" | quote }}
            {{- end }}
            {{- range $values.env }}
            - {{ toJson . }}
            {{- end }}
          ports:
            {{- range $port, $number := $ports }}
            - {name: {{ $port }}, containerPort: {{ $number }}}
            {{- end }}
          startupProbe:
            httpGet: {path: /api/live, port: http, scheme: {{ $scheme }}}
            periodSeconds: 1
            timeoutSeconds: 5
            failureThreshold: 600
          livenessProbe:
            httpGet: {path: /api/live, port: http, scheme: {{ $scheme }}}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /api/ready, port: http, scheme: {{ $scheme }}}
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 2
          {{- if $removal }}
          lifecycle:
            preStop: {sleep: {seconds: {{ $removal }}}}
          {{- end }}
          resources: {{ toJson $values.resources }}
          securityContext: {{ toJson $.Values.securityContext }}
          terminationMessagePolicy: FallbackToLogsOnError
          volumeMounts:
            - {name: data, mountPath: /var/lib/tidegate}
            - {name: secrets, mountPath: /etc/tidegate/secrets, readOnly: true}
            {{- if $.Values.tls.enabled }}
            - {name: tls, mountPath: /etc/tidegate/tls, readOnly: true}
            {{- end }}
      volumes:
        - name: secrets
          secret: {secretName: {{ include "tidegate.secret" $ | quote }}, defaultMode: 288} # 0440
        {{- if $.Values.tls.enabled }}
        - name: tls
          secret: {secretName: {{ include "tidegate.tlsSecret" $ | quote }}, defaultMode: 288}
        {{- end }}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: {storage: {{ $values.storage.size }}}
{{- end }}
