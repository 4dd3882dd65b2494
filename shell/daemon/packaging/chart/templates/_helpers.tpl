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

{{/* The path to restore, if any. `--reuse-values` omits the values that an earlier chart lacked. */}}
{{- define "quorate.restoreFrom" -}}
{{- with (.Values.restore).from | default "" | trim }}{{ if not (or (isAbs .) (contains "://" .)) }}/backups/{{ end }}{{ . }}{{ end }}
{{- end }}

{{- define "quorate.backupUserSecret" -}}
{{ .Values.backup.userSecretName | default (print (include "quorate.name" .) "-backup-user") }}
{{- end }}

{{/* Takes the context, a count, and a pattern with <name> and <url>. Fills it in for so many members, and joins with commas. */}}
{{- define "quorate.members" -}}
{{- $root := first . }}
{{- range $i := until (int (index . 1)) }}
{{- $name := print (include "quorate.name" $root) "-" $i }}
{{- $url := print (include "quorate.scheme" $root) "://" $name "." (include "quorate.domain" $root) }}
{{- if $i }},{{ end }}{{ last $ | replace "<name>" $name | replace "<url>" $url }}
{{- end }}
{{- end }}

{{/* Takes the context, and the labels that a selector needs. */}}
{{- define "quorate.podMetadata" -}}
{{- $values := (first .).Values }}
{{- toJson (dict "labels" (merge (dict) (last .) ($values.podLabels | default dict)) "annotations" ($values.podAnnotations | default dict)) }}
{{- end }}

{{- define "quorate.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
imagePullSecrets: {{ toJson .Values.image.pullSecrets }}
nodeSelector: {{ toJson .Values.nodeSelector }}
tolerations: {{ toJson .Values.tolerations }}
{{- with .Values.priorityClassName }}
priorityClassName: {{ quote . }}
{{- end }}
securityContext:
  runAsNonRoot: true
  {{- if not .Values.platformAssignsUser }}
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  {{- end }}
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
{{- end }}

{{- define "quorate.container" -}}
image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
terminationMessagePolicy: FallbackToLogsOnError
resources: {{ toJson .Values.resources }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}

{{/* The pod of a job or, with `isBackup`, of a backup. It gets the CA, but not the members' key. */}}
{{- define "quorate.clientPod" -}}
{{- $tls := include "quorate.tlsSecret" .root }}
{{- $claim := and .isBackup (not .root.Values.backup.to) .root.Values.backup.claimName }}
{{- $s3 := and .isBackup .root.Values.backup.to .root.Values.s3 | default dict }}
{{- include "quorate.pod" .root }}
{{- with $s3.serviceAccountName }}
serviceAccountName: {{ quote . }}
{{- end }}
containers:
- name: quorate
  {{- include "quorate.container" .root | nindent 2 }}
  args:
  {{- toYaml .args | nindent 2 }}
  - --endpoints={{ include "quorate.members" (list .root (.endpoints | default .root.Values.replicas) "<url>:2379") }}
  {{- if and $tls .isBackup }}
  - --trusted-ca-file=/tls/ca.crt
  {{- end }}
  {{- with $s3.secretName }}
  envFrom: [{secretRef: {name: {{ quote . }}}}]
  {{- end }}
  env:
  - {name: TMPDIR, value: /tmp}
  {{- if $s3.caSecretName }}
  - {name: AWS_CA_BUNDLE, value: /s3-ca/ca.crt}
  {{- end }}
  {{- if not .isBackup }}
  - {name: DEPLOYED, valueFrom: {configMapKeyRef: {name: {{ include "quorate.name" .root }}, key: POD_TEMPLATE, optional: true}}}
  {{- if $tls }}
  # Unlike --cacert, this file may be missing: Argo CD runs the hooks before cert-manager issues it.
  - {name: SSL_CERT_FILE, value: /tls/ca.crt}
  {{- end }}
  {{- end }}
  {{- with and (not .isAnonymous) .root.Values.auth.secretName }}
  {{- if or $.isBackup $.addsBackupUser }}
  - {name: BACKUP_PASSWORD, valueFrom: {secretKeyRef: {name: {{ include "quorate.backupUserSecret" $.root | quote }}, key: password}}}
  {{- end }}
  {{- if $.isBackup }}
  - {name: QUORATE_BACKUP_USER, value: "backup:$(BACKUP_PASSWORD)"}
  {{- else }}
  - {name: PASSWORD, valueFrom: {secretKeyRef: {name: {{ quote . }}, key: password}}}
  - {name: ETCDCTL_USER, value: "root:$(PASSWORD)"}
  {{- end }}
  {{- end }}
  volumeMounts:
  - {name: tmp, mountPath: /tmp}
  {{- if $tls }}
  - {name: tls, mountPath: /tls, readOnly: true}
  {{- end }}
  {{- if $claim }}
  - {name: backups, mountPath: /backups}
  {{- end }}
  {{- if $s3.caSecretName }}
  - {name: s3-ca, mountPath: /s3-ca, readOnly: true}
  {{- end }}
volumes:
- {name: tmp, emptyDir: {}}
{{- if $tls }}
- name: tls
  secret:
    secretName: {{ quote $tls }}
    items: [{key: ca.crt, path: ca.crt}]
    {{- if and .isHook .root.Values.tls.issuerRef }}
    optional: true
    {{- end }}
{{- end }}
{{- with $claim }}
- {name: backups, persistentVolumeClaim: {claimName: {{ quote . }}}}
{{- end }}
{{- with $s3.caSecretName }}
- {name: s3-ca, secret: {secretName: {{ quote . }}, items: [{key: ca.crt, path: ca.crt}]}}
{{- end }}
{{- end }}
