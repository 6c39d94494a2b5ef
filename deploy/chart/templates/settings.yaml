{{- /* Helm's toToml would write the number 4 from a file of values as 4.0. */}}
{{- define "onebox.toml" }}
  {{- $items := list }}
  {{- if kindIs "map" . }}
    {{- range $key, $value := . }}
      {{- $items = append $items (printf "%s = %s" $key (include "onebox.toml" $value)) }}
    {{- end }}
    {{- printf "{%s}" (join ", " $items) }}
  {{- else if kindIs "slice" . }}
    {{- range . }}{{ $items = append $items (include "onebox.toml" .) }}{{ end }}
    {{- printf "[%s]" (join ", " $items) }}
  {{- else }}
    {{- toRawJson . }}
  {{- end }}
{{- end }}
{{- define "onebox.settings" }}
  {{- $defaults := dict "listen" "0.0.0.0:8080" "peer_listen" "0.0.0.0:7400" }}
  {{- range $key, $value := merge (deepCopy .Values.settings) $defaults }}
    {{- printf "%s = %s\n" $key (include "onebox.toml" $value) }}
  {{- end }}
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}-settings
data:
  peers: {{ include "onebox.peers" . }}
