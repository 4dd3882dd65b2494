{{- define "quorate.name" -}}
{{ ternary .Release.Name (print .Release.Name "-quorate") (contains "quorate" .Release.Name) | trunc 45 | trimSuffix "-" }}
{{- end }}

{{/* Selects the members, and no other pod of the release. */}}
{{- define "quorate.labels" -}}
{app.kubernetes.io/name: quorate, app.kubernetes.io/instance: {{ quote .Release.Name }}}
{{- end }}

{{- define "quorate.domain" -}}
{{ include "quorate.name" . }}-peers.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "quorate.tlsSecret" -}}
{{ .Values.tls.secretName | default (empty .Values.tls.issuerRef | ternary "" (print (include "quorate.name" .) "-tls")) }}
{{- end }}

{{- define "quorate.scheme" -}}
http{{ if include "quorate.tlsSecret" . }}s{{ end }}
{{- end }}

{{/* Takes the context and a pattern with <name> and <url>. Fills it in for each member, and joins with commas. */}}
{{- define "quorate.members" -}}
{{- $root := first . }}
{{- range $i := until (int $root.Values.replicas) }}
{{- $name := print (include "quorate.name" $root) "-" $i }}
{{- $url := print (include "quorate.scheme" $root) "://" $name "." (include "quorate.domain" $root) }}
{{- if $i }},{{ end }}{{ last $ | replace "<name>" $name | replace "<url>" $url }}
{{- end }}
{{- end }}

{{- define "quorate.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
imagePullSecrets: {{ toJson .Values.image.pullSecrets }}
nodeSelector: {{ toJson .Values.nodeSelector }}
tolerations: {{ toJson .Values.tolerations }}
securityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
{{- end }}

{{- define "quorate.container" -}}
name: quorate
image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}

{{/* The pod of a hook or, with a claim, of a backup. It gets the CA, but not the members' key. */}}
{{- define "quorate.clientPod" -}}
{{- $tls := include "quorate.tlsSecret" .root }}
{{- include "quorate.pod" .root }}
containers:
- {{- include "quorate.container" .root | nindent 2 }}
  args:
  {{- toYaml .args | nindent 2 }}
  - --endpoints={{ include "quorate.members" (list .root "<url>:2379") }}
  {{- if $tls }}
  - --{{ if .claim }}trusted-ca-file{{ else }}cacert{{ end }}=/tls/ca.crt
  {{- end }}
  {{- with .root.Values.auth.secretName }}
  env:
  - {name: PASSWORD, valueFrom: {secretKeyRef: {name: {{ quote . }}, key: password}}}
  - {name: {{ if $.claim }}QUORATE_BACKUP_USER{{ else }}ETCDCTL_USER{{ end }}, value: "root:$(PASSWORD)"}
  {{- end }}
  volumeMounts:
  {{- if $tls }}
  - {name: tls, mountPath: /tls, readOnly: true}
  {{- end }}
  {{- if .claim }}
  - {name: backups, mountPath: /backups}
  {{- end }}
volumes:
{{- if $tls }}
- {name: tls, secret: {secretName: {{ quote $tls }}, items: [{key: ca.crt, path: ca.crt}]}}
{{- end }}
{{- with .claim }}
- {name: backups, persistentVolumeClaim: {claimName: {{ quote . }}}}
{{- end }}
{{- end }}

{{- define "quorate.hook" -}}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "quorate.name" .root }}-{{ first .args }}
  annotations:
    helm.sh/hook: {{ .events }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  {{- with .deadline }}
  activeDeadlineSeconds: {{ . }}
  {{- end }}
  template:
    spec:
      restartPolicy: OnFailure
      {{- $args := concat (list "ctl" "-3" "--command-timeout=60s") .args }}
      {{- include "quorate.clientPod" (dict "root" .root "args" $args) | nindent 6 }}
{{- end }}
