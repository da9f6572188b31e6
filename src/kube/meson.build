# Only libcurl's header is needed here; client/libcurl.c loads the library at run time.
curl_header_dep = dependency('libcurl', version: '>=7.87').partial_dependency(compile_args: true, includes: true)
kube_deps = [net_dep, base_dep, curl_header_dep, jansson_dep, yaml_dep, ssl_dep, cc.find_library('dl')]
kube_lib = static_library(
  'kube',
  files(
    'auth/access.c',
    'auth/credential.c',
    'auth/exec.c',
    'auth/kubeconfig.c',
    'auth/yaml_value.c',
    'client/backoff.c',
    'client/client.c',
    'client/connections.c',
    'client/easy.c',
    'client/libcurl.c',
    'client/proxy.c',
    'client/resolve.c',
    'client/response.c',
    'client/transfer.c',
    'items.c',
    'lease.c',
    'lease_sharing.c',
    'list.c',
    'pod.c',
    'pods/cache.c',
    'pods/pod_list.c',
    'pods/pods.c',
    'pods/selector.c',
    'pods/workload.c',
    'timestamp.c',
    'watch.c',
  ),
  include_directories: src_inc,
  dependencies: kube_deps,
)
kube_dep = declare_dependency(
  link_with: kube_lib,
  include_directories: src_inc,
  dependencies: kube_deps,
)
