#!/bin/bash
# Runs a command on a temporary Kubernetes cluster with three nodes and real kubelets.
#
#     run.sh --check               Exit with status 1 and the reason if this machine cannot run the cluster
#     run.sh BUILD COMMAND...      Start the cluster, run the command on its control plane, and remove the cluster
#
# The command can control node1, node2 and node3:
#
#     run.sh --node NODE off|on            Cut the power, or boot from the same disk
#     run.sh --node NODE partition|heal    Drop all of the node's packets, or deliver them again
#     run.sh --node NODE exec COMMAND...   Run a command on the node
#
# The control plane and each node have their own network, mount, PID, UTS, IPC and cgroup namespaces. Their network has no
# route out, and they change no sysctl of the machine. The kernel ends all their processes and mounts when the command exits.
set -euo pipefail
SELF=$(readlink -f "$0")
ROOT=${SELF%/tests/cluster/*}
# Node N has the address 10.99.0.1N, and its pods are in 10.99.1N.0/24.
CONTROL_PLANE=10.99.0.1 API=10.99.1.1 SERVICES=10.99.1.0/24 NETWORK=10.99.0.0/16
UNSHARE=(unshare --net --mount --pid --uts --ipc --cgroup --fork --kill-child --mount-proc --propagation private)
PATH=$ROOT/.deps/venv/bin:/usr/sbin:/usr/bin:/sbin:/bin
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
    error=$("${UNSHARE[@]}" true 2>&1) ||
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
        -addext basicConstraints=critical,CA:FALSE -addext "subjectAltName=IP:$CONTROL_PLANE,IP:$API" 2>/dev/null
    for account in admin,system:masters system:node:node{1,2,3},system:nodes; do
        user=${account%,*} token=$(openssl rand -hex 16)
        echo "$token,$user,$account" >>tokens
        cat >"${user##*:}.conf" <<END
{apiVersion: v1, kind: Config, current-context: c, contexts: [{name: c, context: {cluster: c, user: u}}],
 clusters: [{name: c, cluster: {server: "https://$CONTROL_PLANE:6443", certificate-authority: $PWD/ca.crt}}],
 users: [{name: u, user: {token: "$token"}}]}
END
    done
    chmod 600 ./*.conf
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
    bind $CONTROL_PLANE
    kubernetes cluster.local {
        kubeconfig $PWD/admin.conf
    }
}
END
}

write_node_configuration() { # N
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
  {"type": "ptp", "ipam": {"type": "host-local", "subnet": "10.99.1$1.0/24", "routes": [{"dst": "$NETWORK"}]}}]}
END
    cat >kubelet.yaml <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
containerRuntimeEndpoint: unix:///run/containerd/containerd.sock
authentication: {x509: {clientCAFile: $HOME/ca.crt}, anonymous: {enabled: false}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
clusterDNS: [$CONTROL_PLANE]
clusterDomain: cluster.local
resolvConf: ""
volumePluginDir: $PWD/opt/volumes
protectKernelDefaults: true
oomScoreAdj: 0
maxOpenFiles: $(ulimit -Hn)
failSwapOn: false
imageGCHighThresholdPercent: 100
evictionHard: {memory.available: 100Mi}
localStorageCapacityIsolation: false
END
}

isolate_mounts() {
    local name options setting
    mount -t tmpfs run /run
    mkdir -p /run/shared var/{lib,log}
    mount --bind "$HOME/shared" /run/shared
    mount --bind var/lib /var/lib
    mount --bind var/log /var/log
    mount --bind /dev/null /dev/kmsg
    mount -t sysfs -o ro sysfs /sys
    mount -t tmpfs cgroup /sys/fs/cgroup
    while read -r name options _; do
        mkdir "/sys/fs/cgroup/$name"
        mount -t cgroup -o "$options" cgroup "/sys/fs/cgroup/$name"
    done <"$HOME/cgroups"
    # Only the network's sysctls stay writable. The kubelet reads the other values that it requires from private files.
    mount --bind /proc/sys /proc/sys
    mount --bind /proc/sys/net /proc/sys/net
    mount -o remount,bind,ro /proc/sys
    for setting in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \
        kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000 "kernel/random/boot_id=$(</proc/sys/kernel/random/uuid)"; do
        name=/run/${setting//\//.}
        echo "${setting#*=}" >"$name"
        mount --bind "$name" "/proc/sys/${setting%=*}"
    done
    mount --make-rshared /
}

# Neighbor entries are permanent, so that a lost node causes timeouts instead of errors, as in a cloud.
configure_network() { # DEVICE ADDRESS
    local n
    ip link set lo up
    ip address add "$2/24" dev "$1"
    ip link set "$1" up
    for n in 1 2 3; do
        [ "10.99.0.1$n" != "$2" ] || continue
        ip neighbour replace "10.99.0.1$n" lladdr "02:00:00:00:00:1$n" dev "$1" nud permanent
        ip route add "10.99.1$n.0/24" via "10.99.0.1$n"
    done
    ip route add "$SERVICES" dev "$1"
    echo 1 >/proc/sys/net/ipv4/ip_forward
}

start() { "$@" >>"log/$1" 2>&1 </dev/null & }

# The first process in a node's namespaces.
boot_node() { # N
    local archive
    hostname "node$1"
    write_node_configuration "$1"
    isolate_mounts
    wait_for "the network interface" ip link show eth0
    configure_network eth0 "10.99.0.1$1"
    start containerd --config containerd.toml
    wait_for containerd ctr version
    for archive in "$HOME"/images/*.tar; do
        ctr --namespace k8s.io images import "$archive" >/dev/null
    done
    start kube-proxy "--config=$HOME/proxy.yaml"
    start kubelet --config=kubelet.yaml "--kubeconfig=$HOME/node$1.conf" "--node-ip=10.99.0.1$1" --housekeeping-interval=60s
    wait
}

create_cgroup() { # DIRECTORY
    local file
    mkdir "$1" || fail "cannot create a cgroup"
    for file in cpuset.cpus cpuset.mems; do
        [ ! -e "$1/$file" ] || cat "$1/../$file" >"$1/$file"
    done
    [ ! -e "$1/cpu.shares" ] || echo 12288 >"$1/cpu.shares" # as much as a dozen processes would get without a cgroup
}

node_pid() { pgrep -P "$(<unshare.pid)"; }

control_node() { # NODE ACTION [COMMAND...]
    local group
    cd "$HOME/$1"
    case $2 in
    on)
        (
            for group in /sys/fs/cgroup/*; do
                create_cgroup "$group/$1"
                echo $BASHPID >"$group/$1/cgroup.procs"
            done
            start "${UNSHARE[@]}" "$SELF" --boot "${1#node}"
            echo $! >unshare.pid
        )
        wait_for "$1" node_pid
        ip link add "$1" type veth peer name eth0 address "02:00:00:00:00:1${1#node}" netns "$(node_pid)"
        ip link set "$1" master bridge0 up
        ;;
    off)
        ip link delete "$1" # first, so that no peer sees a connection close
        kill -KILL "$(node_pid)"
        for group in /sys/fs/cgroup/*; do
            wait_for "$1 to stop" find "$group/$1" -depth -type d -delete
        done
        ;;
    partition) ip link set "$1" nomaster ;;
    heal) ip link set "$1" master bridge0 ;;
    exec) nsenter --target "$(node_pid)" --all "${@:3}" ;;
    *) fail "unknown action \"$2\"" ;;
    esac
}

# A silent node is not ready after 25 s instead of 50 s, and its pods are evicted 15 s later instead of 300 s.
start_kubernetes() {
    local node
    start etcd --data-dir etcd --unsafe-no-fsync
    start kube-apiserver --etcd-servers=http://127.0.0.1:2379 --advertise-address=$CONTROL_PLANE --tls-cert-file=api.crt \
        --tls-private-key-file=api.key --token-auth-file=tokens --authorization-mode=Node,RBAC \
        --enable-admission-plugins=OwnerReferencesPermissionEnforcement --default-unreachable-toleration-seconds=15 \
        --service-account-issuer=https://kubernetes.default.svc --service-account-key-file=api.crt \
        --service-account-signing-key-file=api.key --service-cluster-ip-range=$SERVICES \
        --kubelet-client-certificate=api.crt --kubelet-client-key=api.key --kubelet-preferred-address-types=InternalIP
    wait_for "the API server" curl -sf --cacert ca.crt "https://$CONTROL_PLANE:6443/readyz"
    start kube-controller-manager --kubeconfig=admin.conf --leader-elect=false --secure-port=0 --root-ca-file=ca.crt \
        --service-account-private-key-file=api.key --node-monitor-grace-period=25s
    start kube-scheduler --kubeconfig=admin.conf --leader-elect=false --secure-port=0
    start kube-proxy --config=proxy.yaml # so that the command reaches Services
    start coredns -conf Corefile
    for node in node{1,2,3}; do
        (control_node "$node" on)
    done
    wait_for "the nodes" kubectl wait --for=condition=Ready node/node{1,2,3} --timeout=10s
    wait_for "the controllers" kubectl get serviceaccount/default configmap/kube-root-ca.crt
}

# The first process in the control plane's namespaces.
run_control_plane() { # COMMAND...
    cd "$HOME"
    trap 'tail -n 5 log/* node*/log/* >&2' EXIT
    isolate_mounts
    hostname control-plane
    ip link add bridge0 address 02:00:00:00:00:01 type bridge
    configure_network bridge0 $CONTROL_PLANE
    start_kubernetes
    trap - EXIT
    echo "Cluster ready after $SECONDS s"
    cd "$ROOT"
    "$@"
}

# Children of the caller's cgroups, so that the caller's limits apply.
create_cgroups() {
    local controllers path group
    while IFS=: read -r _ controllers path; do
        [ -n "$controllers" ] || continue
        group=/sys/fs/cgroup/${controllers#name=}${path%/}/${STATE##*/}
        create_cgroup "$group"
        echo "${controllers#name=} ${controllers/name=/none,name=} $group" >>cgroups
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
    mkdir -p images log node{1,2,3}/{cni,log,opt}
    mkdir -m 777 shared
    write_configuration
    python3 -B "$ROOT/tests/cluster/images.py" "$build" images
    create_cgroups
    (
        while read -r _ _ group; do echo $BASHPID >"$group/cgroup.procs"; done <cgroups
        exec env -i "PATH=$PATH" "HOME=$STATE" "KUBECONFIG=$STATE/admin.conf" "TERM=${TERM:-dumb}" "EA_TEST_BUILD=$build" \
            setpriv --pdeathsig KILL "${UNSHARE[@]}" "$SELF" --control-plane "$@"
    ) <&0 &
    wait $!
}

if [ "${1:-}" = --check ]; then
    check_machine
elif [ "${1:-}" = --control-plane ] && [ $$ = 1 ]; then
    run_control_plane "${@:2}"
elif [ "${1:-}" = --boot ] && [ $$ = 1 ]; then
    boot_node "$2"
elif [[ ${1:-} = --node && $# -ge 3 && $HOSTNAME = control-plane && -e $HOME/$2/unshare.pid ]]; then
    control_node "${@:2}"
elif [ $# -ge 2 ] && [ -d "$1" ]; then
    check_machine
    check_programs
    run_cluster "$@"
else
    sed -n '2,/^set/s/^# \?//p' "$SELF" >&2
    exit 2
fi
