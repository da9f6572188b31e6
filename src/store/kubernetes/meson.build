store_kubernetes_deps = [kube_dep, store_interface_dep, net_dep, base_dep, ssl_dep]
store_kubernetes_lib = static_library(
  'store_kubernetes',
  files(
    'check.c',
    'decide.c',
    'entry.c',
    'kubernetes.c',
    'memo.c',
    'mirror.c',
    'name.c',
    'notes.c',
    'settings.c',
    'view.c',
    'words.c',
  ),
  include_directories: src_inc,
  dependencies: store_kubernetes_deps,
)
store_kubernetes_dep = declare_dependency(
  link_with: store_kubernetes_lib,
  include_directories: src_inc,
  dependencies: store_kubernetes_deps,
)
