{{- /* SPDX-License-Identifier: Apache-2.0
Refuses changes that would stop the cluster. It renders nothing. */}}
{{- $name := include "tidegate.name" . }}
{{- if not .Values.image.repository }}
  {{- fail "image.repository is not set; set it to where the image of Tidegate is stored" }}
{{- end }}
{{- if regexMatch ":[^/]*$" .Values.image.repository }}
  {{- fail "image.repository includes a tag or a digest; move that to image.tag, a digest as TAG@sha256:DIGEST" }}
{{- end }}
{{- if and (not .Values.tls.enabled) (or .Values.tls.existingSecret .Values.tls.hosts) }}
  {{- fail "tls.existingSecret or tls.hosts is set, but tls.enabled is false, so nothing would be encrypted; set tls.enabled, or remove them" }}
{{- end }}
{{- if and .Values.zones.minimum (ne .Values.zones.whenUnsatisfiable "DoNotSchedule") }}
  {{- fail "zones.minimum is set, but has no effect unless zones.whenUnsatisfiable is DoNotSchedule; set that, or remove zones.minimum" }}
{{- end }}
{{- if gt (len $name) 40 }}
  {{- fail (printf "the name %q is too long for the labels of its pods; use a release name that makes it at most 40 characters" $name) }}
{{- end }}
{{- if and .Values.coordinator.removed (lt (int .Values.coordinator.replicas) 3) }}
  {{- fail "coordinator.replicas cannot fall below 3, because the remaining coordinator would have no majority; restore a backup into a new release instead" }}
{{- end }}

{{- range $key, $mirror := .Values.mirrors }}
  {{- range $mirror.flags }}
    {{- if has . (list "--once" "--verify" "--drop") }}
      {{- fail (printf "mirrors.%s.flags has %s, which Kubernetes would repeat for ever; run that command by hand" $key .) }}
    {{- end }}
  {{- end }}
{{- end }}

{{- range $role := list "coordinator" "participant" }}
  {{- $values := get $.Values $role }}
  {{- $replicas := int $values.replicas }}
  {{- $removed := toStrings $values.removed }}
  {{- range $removed }}
    {{- if lt (int .) $replicas }}
      {{- fail (printf "%s.removed lists pod %s, which %d replicas include; lower %s.replicas, or take it off the list" $role . $replicas $role) }}
    {{- end }}
  {{- end }}

  {{- /* Claims outlive their pods, so this also covers `kubectl scale` and a reinstall. */}}
  {{- $prefix := printf "data-%s-%s-" $name $role }}
  {{- range (lookup "v1" "PersistentVolumeClaim" $.Release.Namespace "").items }}
    {{- $number := trimPrefix $prefix .metadata.name }}
    {{- if and (hasPrefix $prefix .metadata.name) (ge (int $number) $replicas) (not (has $number $removed)) }}
      {{- fail (printf "%s.replicas=%d would leave the data in %s without a pod; raise it, or follow \"Scale down\" in docs/operate/containers.md" $role $replicas .metadata.name) }}
    {{- end }}
  {{- end }}

  {{- with lookup "apps/v1" "StatefulSet" $.Release.Namespace (printf "%s-%s" $name $role) }}
    {{- if ne (dig "metadata" "annotations" "tidegate/tls" "" .) (toString $.Values.tls.enabled) }}
      {{- fail "tls.enabled cannot change in a running cluster, because nodes with and without TLS cannot communicate; uninstall the release, which keeps its data, and install it again" }}
    {{- end }}
  {{- end }}
{{- end }}
