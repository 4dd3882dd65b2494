{{- define "quorate.peerTlsFlags" -}}
- -peer-cert-file=/tls/tls.crt
- -peer-key-file=/tls/tls.key
- -peer-trusted-ca-file=/tls/ca.crt
{{- end }}

{{- define "quorate.memberUrl" -}}
{{ include "quorate.scheme" . }}://$(ETCD_NAME).{{ include "quorate.domain" . }}
{{- end }}

{{- define "quorate.memberFlags" -}}
{{- $name := include "quorate.name" . }}
{{- $scheme := include "quorate.scheme" . }}
{{- $tls := include "quorate.tlsSecret" . }}
{{- $url := include "quorate.memberUrl" . -}}
- -auto-join
- -initial-cluster-token={{ .Release.Namespace }}/{{ $name }}
- -initial-advertise-peer-urls={{ $url }}:2380
- -listen-peer-urls={{ $scheme }}://0.0.0.0:2380
- -listen-metrics-urls=http://0.0.0.0:2381
{{- if $tls }}
- -cert-file=/tls/tls.crt
- -key-file=/tls/tls.key
{{ include "quorate.peerTlsFlags" . }}
- -peer-client-cert-auth
{{- if not (contains "peer-cert-allowed-" (join " " .Values.extraArgs)) }}
# The issuer may sign clients too. Only the members' wildcard certificate covers this name.
- -peer-cert-allowed-hostname={{ $name }}-0.{{ include "quorate.domain" . }}
{{- end }}
{{- end }}
{{- if .Values.auth.secretName }}
- -enable-v2=false
- -root-password-file=/auth/password
{{- end }}
{{- range .Values.extraArgs }}
- {{ quote . }}
{{- end }}
{{- end }}

{{- define "quorate.clientUrlVariables" -}}
- {name: ETCD_LISTEN_CLIENT_URLS, value: "{{ include "quorate.scheme" . }}://0.0.0.0:2379"}
- {name: ETCD_ADVERTISE_CLIENT_URLS, value: "{{ include "quorate.memberUrl" . }}:2379"}
{{- end }}

{{/* Changes exactly if the members must restart. */}}
{{- define "quorate.memberPodHash" -}}
{{ include "quorate.memberPod" . | fromYaml | toJson | sha256sum | trunc 16 }}
{{- end }}

{{- define "quorate.memberPod" -}}
{{- $name := include "quorate.name" . }}
{{- $labels := include "quorate.labels" . }}
{{- $tls := include "quorate.tlsSecret" . }}
{{- $restores := include "quorate.restoreFrom" . }}
{{- $hasClaim := isAbs $restores }}
{{- $s3 := and $restores (not $hasClaim) .Values.s3 | default dict }}
{{- $identity := and $restores .Values.restore.identitySecretName -}}
metadata: {{ include "quorate.podMetadata" (list . (fromYaml $labels)) }}
spec:
  {{- include "quorate.pod" . | nindent 2 }}
  topologySpreadConstraints:
  - {topologyKey: topology.kubernetes.io/zone, maxSkew: 1, whenUnsatisfiable: ScheduleAnyway, labelSelector: {matchLabels: {{ $labels }}}}
  affinity:
    podAntiAffinity:
      {{- if .Values.requireSeparateNodes }}
      requiredDuringSchedulingIgnoredDuringExecution:
      - {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {{ $labels }}}}
      {{- else }}
      preferredDuringSchedulingIgnoredDuringExecution:
      - {weight: 100, podAffinityTerm: {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {{ $labels }}}}}
      {{- end }}
  {{- with $s3.serviceAccountName }}
  serviceAccountName: {{ quote . }}
  {{- end }}
  {{- if $restores }}
  initContainers:
  - name: restore
    {{- include "quorate.container" . | nindent 4 }}
    args:
    - restore
    - -seed
    - -from=$(RESTORE_FROM)
    - -listen-peer-urls={{ include "quorate.scheme" . }}://0.0.0.0:2380
    - -initial-cluster-token={{ .Release.Namespace }}/{{ $name }}
    {{- if $tls }}
    {{- include "quorate.peerTlsFlags" . | nindent 4 }}
    {{- end }}
    {{- if $identity }}
    - -identity=/identity/identity
    {{- end }}
    {{- range .Values.restore.extraArgs }}
    - {{ quote . }}
    {{- end }}
    envFrom:
    - {configMapRef: {name: {{ $name }}}}
    {{- with $s3.secretName }}
    - {secretRef: {name: {{ quote . }}}}
    {{- end }}
    env:
    - {name: ETCD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
    {{- if $s3.caSecretName }}
    - {name: AWS_CA_BUNDLE, value: /s3-ca/ca.crt}
    {{- end }}
    volumeMounts:
    - {name: data, mountPath: /var/lib/quorate}
    {{- if $hasClaim }}
    - {name: backups, mountPath: /backups, readOnly: true}
    {{- end }}
    {{- if $identity }}
    - {name: identity, mountPath: /identity, readOnly: true}
    {{- end }}
    {{- if $s3.caSecretName }}
    - {name: s3-ca, mountPath: /s3-ca, readOnly: true}
    {{- end }}
    {{- if $tls }}
    - {name: tls, mountPath: /tls, readOnly: true}
    {{- end }}
  {{- end }}
  containers:
  - name: quorate
    {{- include "quorate.container" . | nindent 4 }}
    args:
    {{- include "quorate.memberFlags" . | nindent 4 }}
    envFrom: [{configMapRef: {name: {{ $name }}}}]
    env:
    - {name: ETCD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
    {{- include "quorate.clientUrlVariables" . | nindent 4 }}
    - {name: ETCDCTL_ENDPOINTS, value: "{{ include "quorate.memberUrl" . }}:2379"}
    {{- if $tls }}
    - {name: ETCDCTL_CACERT, value: /tls/ca.crt}
    {{- end }}
    ports:
    - {name: client, containerPort: 2379}
    - {name: peer, containerPort: 2380}
    - {name: metrics, containerPort: 2381}
    livenessProbe: {httpGet: {path: /livez, port: 2381}, timeoutSeconds: 5, failureThreshold: 6}
    readinessProbe: {httpGet: {path: /readyz, port: 2381}, timeoutSeconds: 5, periodSeconds: 5}
    volumeMounts:
    - {name: data, mountPath: /var/lib/quorate}
    {{- if $tls }}
    - {name: tls, mountPath: /tls, readOnly: true}
    {{- end }}
    {{- if .Values.auth.secretName }}
    - {name: auth, mountPath: /auth, readOnly: true}
    {{- end }}
  {{- if or $tls $hasClaim $identity $s3.caSecretName }}
  volumes:
  {{- end }}
  {{- if $tls }}
  - {name: tls, secret: {secretName: {{ quote $tls }}}}
  {{- end }}
  {{- with .Values.auth.secretName }}
  - {name: auth, secret: {secretName: {{ quote . }}, items: [{key: password, path: password}]}}
  {{- end }}
  {{- if $hasClaim }}
  - {name: backups, persistentVolumeClaim: {claimName: {{ quote .Values.backup.claimName }}}}
  {{- end }}
  {{- with $identity }}
  - {name: identity, secret: {secretName: {{ quote . }}, items: [{key: identity, path: identity}]}}
  {{- end }}
  {{- with $s3.caSecretName }}
  - {name: s3-ca, secret: {secretName: {{ quote . }}, items: [{key: ca.crt, path: ca.crt}]}}
  {{- end }}
{{- end }}
