#!/bin/bash
# Runs a command on a temporary one-node Kubernetes cluster with a real kubelet.
#
#     run.sh --check               Exit with status 1 and the reason if this machine cannot run the cluster
#     run.sh BUILD COMMAND...      Start the cluster, run the command on its node, and remove the cluster
#
# The cluster has its own network, mount, PID, UTS, IPC and cgroup namespaces. Its network has no route out, and it
# changes no sysctl of the machine. The kernel ends all its processes and mounts when the command exits.
set -euo pipefail
SELF=$(readlink -f "$0")
ROOT=${SELF%/tests/cluster/*}
NODE=10.99.0.1 API=10.99.1.1 SERVICES=10.99.1.0/24 PODS=10.99.2.0/24 NETWORK=10.99.0.0/16
PATH=/usr/sbin:/usr/bin:/sbin:/bin
for package in kubernetes-server=1.34 kubernetes-client=1.34 kubernetes-helm coredns; do
    PATH=$ROOT/.deps/$package/bin:$PATH
done

fail() {
    echo "cannot run the test cluster: $*" >&2
    exit 1
}

wait_for() { # WHAT COMMAND...
    local what=$1 end=$((SECONDS + 180))
    shift
    until "$@" >/dev/null 2>&1; do
        ((SECONDS < end)) || fail "timed out waiting for $what"
        sleep 0.5
    done
}

check_machine() {
    local error
    [ "$(id -u)" = 0 ] || fail "the kubelet requires root; use sudo or a virtual machine"
    [ -d /sys/fs/cgroup/memory ] ||
        fail "cgroup v1 is required; use a virtual machine that boots with systemd.unified_cgroup_hierarchy=0"
    [ -w /sys/fs/cgroup/memory ] || fail "/sys/fs/cgroup is read-only; a container must be privileged"
    error=$(unshare --net --mount --pid --uts --ipc --cgroup --fork --mount-proc true 2>&1) ||
        fail "cannot create namespaces ($error); a container must be privileged"
}

check_programs() {
    local name
    for name in containerd ctr runc etcd iptables ip openssl curl gcc /usr/lib/cni/ptp; do
        command -v "$name" >/dev/null || fail "$name is not installed; run tools/deps.sh cluster"
    done
    for name in kubelet kube-apiserver kubectl helm coredns; do
        [[ $(command -v "$name") == "$ROOT"/.deps/* ]] ||
            fail "$name is not installed in .deps; install micromamba and run tools/deps.sh cluster"
    done
}

write_configuration() {
    local key=(-newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 30) account user token
    openssl req -x509 "${key[@]}" -subj /CN=ca -keyout ca.key -out ca.crt 2>/dev/null
    openssl req -x509 "${key[@]}" -subj /CN=api -CA ca.crt -CAkey ca.key -keyout api.key -out api.crt \
        -addext basicConstraints=critical,CA:FALSE -addext "subjectAltName=IP:$NODE,IP:$API" 2>/dev/null
    for account in admin,system:masters system:node:node,system:nodes; do
        user=${account%,*} token=$(openssl rand -hex 16)
        echo "$token,$user,$account" >>tokens
        cat >"${user##*:}.conf" <<END
{apiVersion: v1, kind: Config, current-context: c, contexts: [{name: c, context: {cluster: c, user: u}}],
 clusters: [{name: c, cluster: {server: "https://$NODE:6443", certificate-authority: $PWD/ca.crt}}],
 users: [{name: u, user: {token: "$token"}}]}
END
    done
    chmod 600 ./*.conf
    cat >containerd.toml <<END
version = 2
[plugins."io.containerd.internal.v1.opt"]
path = "$PWD/opt"
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "pause:1"
restrict_oom_score_adj = true
disable_apparmor = true
[plugins."io.containerd.grpc.v1.cri".cni]
bin_dir = "/usr/lib/cni"
conf_dir = "$PWD/cni"
END
    cat >cni/pods.conflist <<END
{"cniVersion": "0.4.0", "name": "pods", "plugins": [
  {"type": "ptp", "ipam": {"type": "host-local", "subnet": "$PODS", "routes": [{"dst": "$NETWORK"}]}}]}
END
    cat >kubelet.yaml <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
containerRuntimeEndpoint: unix:///run/containerd/containerd.sock
authentication: {x509: {clientCAFile: $PWD/ca.crt}, anonymous: {enabled: false}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
clusterDNS: [$NODE]
clusterDomain: cluster.local
resolvConf: ""
volumePluginDir: $PWD/opt/volumes
protectKernelDefaults: true
oomScoreAdj: 0
maxOpenFiles: $(ulimit -Hn)
failSwapOn: false
imageGCHighThresholdPercent: 100
evictionHard: {memory.available: 100Mi}
END
    cat >proxy.yaml <<END
apiVersion: kubeproxy.config.k8s.io/v1alpha1
kind: KubeProxyConfiguration
clientConnection: {kubeconfig: $PWD/admin.conf}
mode: iptables
iptables: {localhostNodePorts: false}
oomScoreAdj: 0
conntrack: {maxPerCore: 0, min: 0, tcpEstablishedTimeout: 0s, tcpCloseWaitTimeout: 0s}
END
    cat >Corefile <<END
cluster.local:53 {
    bind $NODE
    kubernetes cluster.local {
        kubeconfig $PWD/admin.conf
    }
}
END
}

isolate_mounts() {
    local name options setting
    mount -t tmpfs run /run
    mount --bind var/lib /var/lib
    mount --bind var/log /var/log
    mount --bind /dev/null /dev/kmsg
    mount -t sysfs -o ro sysfs /sys
    mount -t tmpfs cgroup /sys/fs/cgroup
    while read -r name options _; do
        mkdir "/sys/fs/cgroup/$name"
        mount -t cgroup -o "$options" cgroup "/sys/fs/cgroup/$name"
    done <cgroups
    # Only the network's sysctls stay writable. The kubelet reads the other values that it requires from private files.
    mount --bind /proc/sys /proc/sys
    mount --bind /proc/sys/net /proc/sys/net
    mount -o remount,bind,ro /proc/sys
    for setting in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \
        kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
        name=/run/${setting//\//.}
        echo "${setting#*=}" >"$name"
        mount --bind "$name" "/proc/sys/${setting%=*}"
    done
    mount --make-rshared /
}

create_network() {
    hostname node
    ip link set lo up
    ip link add node0 type veth peer name node1 # both ends stay in this namespace
    ip address add "$NODE/32" dev node0
    ip link set node0 up
    ip link set node1 up
    ip route add "$SERVICES" dev node0
    echo 1 >/proc/sys/net/ipv4/ip_forward
}

start() { "$@" >"log/$1" 2>&1 </dev/null & }

start_kubernetes() {
    start etcd --data-dir etcd --unsafe-no-fsync
    start containerd --config containerd.toml
    start kube-apiserver --etcd-servers=http://127.0.0.1:2379 --advertise-address=$NODE --tls-cert-file=api.crt \
        --tls-private-key-file=api.key --token-auth-file=tokens --authorization-mode=Node,RBAC \
        --enable-admission-plugins=OwnerReferencesPermissionEnforcement \
        --service-account-issuer=https://kubernetes.default.svc --service-account-key-file=api.crt \
        --service-account-signing-key-file=api.key --service-cluster-ip-range=$SERVICES \
        --kubelet-client-certificate=api.crt --kubelet-client-key=api.key --kubelet-preferred-address-types=InternalIP
    wait_for "the API server" curl -sf --cacert ca.crt "https://$NODE:6443/readyz"
    start kube-controller-manager --kubeconfig=admin.conf --leader-elect=false --secure-port=0 --root-ca-file=ca.crt \
        --service-account-private-key-file=api.key
    start kube-scheduler --kubeconfig=admin.conf --leader-elect=false --secure-port=0
    start kubelet --config=kubelet.yaml --kubeconfig=node.conf --node-ip=$NODE
    start kube-proxy --config=proxy.yaml
    start coredns -conf Corefile
    wait_for containerd ctr version
    for archive in images/*.tar; do
        ctr --namespace k8s.io images import "$archive" >/dev/null
    done
    wait_for "the node" kubectl wait --for=condition=Ready node/node --timeout=10s
    wait_for "the controllers" kubectl get serviceaccount/default configmap/kube-root-ca.crt
}

# The first process in the new namespaces.
run_node() { # COMMAND...
    cd "$HOME"
    trap 'tail -n 5 log/* >&2' EXIT
    isolate_mounts
    create_network
    start_kubernetes
    trap - EXIT
    echo "Cluster ready after $SECONDS s"
    cd "$ROOT"
    "$@"
}

# Children of the caller's cgroups, so that the caller's limits apply.
create_cgroups() {
    local controllers path group file
    while IFS=: read -r _ controllers path; do
        [ -n "$controllers" ] || continue
        group=/sys/fs/cgroup/${controllers#name=}${path%/}/${STATE##*/}
        mkdir "$group" || fail "cannot create a cgroup"
        echo "${controllers#name=} ${controllers/name=/none,name=} $group" >>cgroups
        case $controllers in
        cpuset) for file in cpuset.cpus cpuset.mems; do cat "$group/../$file" >"$group/$file"; done ;;
        cpu | cpu,*) echo 12288 >"$group/cpu.shares" ;; # as much as its dozen processes would get without a cgroup
        esac
    done </proc/self/cgroup
}

remove_cluster() {
    local pid group
    trap '' INT TERM HUP
    for pid in $(jobs -p); do
        { kill -KILL "$pid" && wait "$pid"; } 2>/dev/null || true # the kernel then kills the namespace's first process
    done
    while read -r _ _ group; do
        wait_for "the processes in $group to exit" find "$group" -depth -type d -delete
    done <"$STATE/cgroups"
    rm -rf --one-file-system "$STATE"
}

run_cluster() { # BUILD COMMAND...
    local build group
    build=$(cd "$1" && pwd -P)
    shift
    STATE=$(mktemp -d -t test-cluster.XXXXXX)
    cd "$STATE"
    touch cgroups
    trap remove_cluster EXIT
    trap 'exit 130' INT TERM HUP
    mkdir -p cni images log opt var/{lib,log}
    write_configuration
    /usr/bin/python3 -B "$ROOT/tests/cluster/images.py" "$build" images
    create_cgroups
    (
        while read -r _ _ group; do echo $BASHPID >"$group/cgroup.procs"; done <cgroups
        exec env -i "PATH=$PATH" "HOME=$STATE" "KUBECONFIG=$STATE/admin.conf" "TERM=${TERM:-dumb}" "EA_TEST_BUILD=$build" \
            setpriv --pdeathsig KILL unshare --net --mount --pid --uts --ipc --cgroup --fork --kill-child --mount-proc \
            --propagation private "$SELF" --node "$@"
    ) <&0 &
    wait $!
}

if [ "${1:-}" = --check ]; then
    check_machine
elif [ "${1:-}" = --node ] && [ $$ = 1 ]; then
    run_node "${@:2}"
elif [ $# -ge 2 ] && [ -d "$1" ]; then
    check_machine
    check_programs
    run_cluster "$@"
else
    sed -n '2,/^set/s/^# \?//p' "$SELF" >&2
    exit 2
fi
