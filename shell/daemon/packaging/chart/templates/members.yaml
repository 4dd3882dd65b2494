{{- $name := include "quorate.name" . }}
{{- $labels := include "quorate.labels" . }}
{{- $tls := include "quorate.tlsSecret" . -}}
# These values are outside the pod template, so that a change restarts no member.
apiVersion: v1
kind: ConfigMap
metadata: {name: {{ $name }}, labels: {{ $labels }}}
data:
  ETCD_INITIAL_CLUSTER: {{ include "quorate.members" (list . .Values.replicas "<name>=<url>:2380") }}
  RESTORE_FROM: {{ include "quorate.restoreFrom" . | quote }}
  POD_TEMPLATE: {{ include "quorate.memberPodHash" . | quote }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{ $labels }}
  annotations: {quorate/storage: {{ toJson .Values.storage | quote }}}
spec:
  replicas: {{ .Values.replicas }}
  serviceName: {{ $name }}-peers
  # No member is ready before the others run.
  podManagementPolicy: Parallel
  minReadySeconds: {{ hasKey .Values "minReadySeconds" | ternary .Values.minReadySeconds 30 }}
  selector: {matchLabels: {{ $labels }}}
  template:
    {{- include "quorate.memberPod" . | nindent 4 }}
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
  # One or two members have no quorum without all of them.
  maxUnavailable: {{ ge (int .Values.replicas) 3 | ternary 1 0 }}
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
