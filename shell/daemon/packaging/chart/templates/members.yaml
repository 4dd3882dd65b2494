{{- $name := include "quorate.name" . }}
{{- $labels := include "quorate.labels" . }}
{{- $scheme := include "quorate.scheme" . }}
{{- $tls := include "quorate.tlsSecret" . }}
{{- $url := print $scheme "://$(ETCD_NAME)." (include "quorate.domain" .) -}}
# The list is outside the pod template, so that scaling restarts no member.
apiVersion: v1
kind: ConfigMap
metadata: {name: {{ $name }}, labels: {{ $labels }}}
data:
  ETCD_INITIAL_CLUSTER: {{ include "quorate.members" (list . "<name>=<url>:2380") }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: {{ $name }}, labels: {{ $labels }}}
spec:
  replicas: {{ .Values.replicas }}
  serviceName: {{ $name }}-peers
  # No member is ready before the others run.
  podManagementPolicy: Parallel
  selector: {matchLabels: {{ $labels }}}
  template:
    metadata: {labels: {{ $labels }}}
    spec:
      {{- include "quorate.pod" . | nindent 6 }}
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
      containers:
      - {{- include "quorate.container" . | nindent 8 }}
        args:
        - -auto-join
        - -initial-cluster-token={{ .Release.Namespace }}/{{ $name }}
        - -initial-advertise-peer-urls={{ $url }}:2380
        - -listen-peer-urls={{ $scheme }}://0.0.0.0:2380
        - -listen-metrics-urls=http://0.0.0.0:2381
        {{- if $tls }}
        - -cert-file=/tls/tls.crt
        - -key-file=/tls/tls.key
        - -peer-cert-file=/tls/tls.crt
        - -peer-key-file=/tls/tls.key
        - -peer-trusted-ca-file=/tls/ca.crt
        - -peer-client-cert-auth
        {{- if not (contains "peer-cert-allowed-" (join " " .Values.extraArgs)) }}
        # The issuer may sign clients too. Only the members' wildcard certificate covers this name.
        - -peer-cert-allowed-hostname={{ $name }}-0.{{ include "quorate.domain" . }}
        {{- end }}
        {{- end }}
        {{- if .Values.auth.secretName }}
        - -enable-v2=false
        {{- end }}
        {{- range .Values.extraArgs }}
        - {{ quote . }}
        {{- end }}
        envFrom: [{configMapRef: {name: {{ $name }}}}]
        env:
        - {name: ETCD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
        - {name: ETCD_LISTEN_CLIENT_URLS, value: "{{ $scheme }}://0.0.0.0:2379"}
        - {name: ETCD_ADVERTISE_CLIENT_URLS, value: "{{ $url }}:2379"}
        - {name: ETCDCTL_ENDPOINTS, value: "{{ $url }}:2379"}
        {{- if $tls }}
        - {name: ETCDCTL_CACERT, value: /tls/ca.crt}
        {{- end }}
        ports:
        - {name: client, containerPort: 2379}
        - {name: peer, containerPort: 2380}
        - {name: metrics, containerPort: 2381}
        livenessProbe: {httpGet: {path: /livez, port: 2381}, timeoutSeconds: 5, failureThreshold: 6}
        readinessProbe: {httpGet: {path: /readyz, port: 2381}, timeoutSeconds: 5, periodSeconds: 5}
        resources: {{ toJson .Values.resources }}
        volumeMounts:
        - {name: data, mountPath: /var/lib/quorate}
        {{- if $tls }}
        - {name: tls, mountPath: /tls, readOnly: true}
      volumes:
      - {name: tls, secret: {secretName: {{ quote $tls }}}}
      {{- end }}
  volumeClaimTemplates:
  - metadata: {name: data}
    spec:
      accessModes: [ReadWriteOnce]
      resources: {requests: {storage: {{ quote .Values.storage.size }}}}
      {{- with .Values.storage.className }}
      storageClassName: {{ quote . }}
      {{- end }}
---
apiVersion: v1
kind: Service
metadata: {name: {{ $name }}-peers, labels: {{ $labels }}}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{ $labels }}
  ports: [{name: client, port: 2379}, {name: peer, port: 2380}]
---
apiVersion: v1
kind: Service
metadata: {name: {{ $name }}, labels: {{ $labels }}}
spec:
  selector: {{ $labels }}
  ports: [{name: client, port: 2379}]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: {{ $name }}, labels: {{ $labels }}}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {{ $labels }}}
{{- with .Values.tls.issuerRef }}
{{- $service := print $name "." $.Release.Namespace ".svc" }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata: {name: {{ $name }}, labels: {{ $labels }}}
spec:
  secretName: {{ quote $tls }}
  issuerRef: {{ toJson . }}
  usages: [digital signature, key encipherment, server auth, client auth]
  dnsNames: ["*.{{ include "quorate.domain" $ }}", {{ $name }}, {{ $service }}, {{ $service }}.{{ $.Values.clusterDomain }}, localhost]
{{- end }}
