store_kubernetes_deps = [kube_dep, store_record_dep, net_dep, base_dep, ssl_dep]
store_kubernetes_lib = static_library(
  'store_kubernetes',
  files(
    'backend.c',
    'candidates.c',
    'status.c',
    'kubernetes.c',
    'lease_record.c',
    'name.c',
    'scan.c',
    'settings.c',
    'standby_state.c',
    'messages.c',
  ),
  include_directories: src_inc,
  dependencies: store_kubernetes_deps,
)
store_kubernetes_dep = declare_dependency(
  link_with: store_kubernetes_lib,
  include_directories: src_inc,
  dependencies: store_kubernetes_deps,
)
