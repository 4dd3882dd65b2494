#!/usr/bin/env bash
# Builds a control plane of two machines with the real kubeadm, and plays the kubelet's part: it
# runs the commands of the static pods, with $QUORATE in the place of etcd.
# tests/operations/kubeadm.rs runs this as root in namespaces of its own, with Kubernetes' programs on the PATH.
set -Eeuo pipefail
trap 'tail -n 30 ./*.log >&2' ERR
version=$(kubeadm version -o short)
export KUBECONFIG=$PWD/infra0/kubernetes/super-admin.conf

# on MACHINE COMMAND...: runs a command with that machine's network, /etc/kubernetes and /var/lib.
on() {
  ip netns exec "$1" sh -ec '
    mount -t overlay none -o "lowerdir=$PWD/$0/etc:/etc" /etc
    mount --bind "$0/kubernetes" /etc/kubernetes
    mount --bind "$0/lib" /var/lib
    exec "$@"' "$@"
}

# run_pod MACHINE POD PROGRAM: waits for the pod's manifest, and runs its command.
run_pod() {
  local manifest=$1/kubernetes/manifests/$2.yaml
  until grep -qs '^status:' "$manifest"; do sleep 0.1; done
  mapfile -t flags < <(sed -n 's/^    - \(--.*\)/\1/p' "$manifest")
  on "$1" "$3" "${flags[@]}" >"$1-$2.log" 2>&1
}

kubectl() { on infra0 kubectl "$@"; }

retry() {
  for _ in $(seq 600); do "$@" >/dev/null 2>&1 && return; sleep 0.2; done
  "$@"
}

# Prints a configuration for `kubeadm init` on infra0, followed by the arguments.
configuration() {
  printf '%s\n' 'apiVersion: kubeadm.k8s.io/v1beta4' 'kind: InitConfiguration' \
    'localAPIEndpoint: {advertiseAddress: 10.0.1.10}' \
    'nodeRegistration: {name: infra0, criSocket: "unix:///run/none.sock"}' '---' \
    'apiVersion: kubeadm.k8s.io/v1beta4' 'kind: ClusterConfiguration' \
    "kubernetesVersion: $version" 'controlPlaneEndpoint: 10.0.1.10:6443' "$@"
}

mount -t tmpfs none /run
ip netns add infra0
ip netns add infra1
ip link add eth0 netns infra0 type veth peer name eth0 netns infra1
for number in 0 1; do
  mkdir -p "infra$number"/{kubernetes,lib,etc/kubernetes}
  echo "nameserver 127.0.0.1" >"infra$number/etc/resolv.conf"
  ip -n "infra$number" -batch - <<EOF
address add 10.0.1.1$number/24 dev eth0
link set eth0 up
link set lo up
route add default via 10.0.1.1
EOF
done
configuration >init.yaml
init() { on infra0 kubeadm init phase "$@" --config init.yaml >>kubeadm.log 2>&1; }
init certs all
init kubeconfig all
init etcd local
init control-plane apiserver
run_pod infra0 etcd "$QUORATE" &
run_pod infra0 kube-apiserver kube-apiserver &
for probe in livez readyz; do
  retry on infra0 curl --fail "http://127.0.0.1:2381/$probe"
done

# Only the checks of etcd count: this machine has no kubelet and no container runtime.
pki=/etc/kubernetes/pki
configuration "etcd: {external: {endpoints: ['https://10.0.1.10:2379'], caFile: $pki/etcd/ca.crt," \
  "  certFile: $pki/apiserver-etcd-client.crt, keyFile: $pki/apiserver-etcd-client.key}}" >external.yaml
on infra0 kubeadm init phase preflight --config external.yaml -v 1 >preflight.log 2>&1 || true
grep -q 'validating the external etcd version' preflight.log
if grep ExternalEtcd preflight.log >&2; then exit 1; fi

retry kubectl get --raw /readyz
init upload-config kubeadm
init bootstrap-token
kubectl -n kube-system create configmap kubelet-config --from-literal \
  $'kubelet=apiVersion: kubelet.config.k8s.io/v1beta1\nkind: KubeletConfiguration' >/dev/null
# kubeadm finds the members by the pods that the kubelet would publish.
kubectl -n kube-system create serviceaccount default >/dev/null
kubectl create -f infra0/kubernetes/manifests/etcd.yaml >/dev/null

mkdir -p infra1/kubernetes/pki/etcd
(cd infra0/kubernetes && cp --parents pki/{ca,sa,front-proxy-ca,etcd/ca}.* ../../infra1/kubernetes)
printf '%s\n' 'apiVersion: kubeadm.k8s.io/v1beta4' 'kind: JoinConfiguration' \
  "discovery: {file: {kubeConfigPath: '$KUBECONFIG'}}" \
  'controlPlane: {localAPIEndpoint: {advertiseAddress: 10.0.1.11}}' \
  'nodeRegistration: {name: infra1, criSocket: "unix:///run/none.sock"}' >join.yaml
join() { on infra1 kubeadm join phase "$@" --config join.yaml -v 1 >>kubeadm.log 2>&1; }
join control-plane-prepare certs
join control-plane-prepare kubeconfig
run_pod infra1 etcd "$QUORATE" &
# The phase has another name in 1.34.
if [[ $version == v1.32.* ]]; then join control-plane-join etcd; else join etcd-join; fi
retry on infra1 curl --fail http://127.0.0.1:2381/readyz/non_learner
kubectl create configmap after-the-join >/dev/null
