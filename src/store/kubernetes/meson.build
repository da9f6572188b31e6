store_kubernetes_deps = [kube_dep, store_interface_dep, net_dep, base_dep, ssl_dep]
store_kubernetes_lib = static_library(
  'store_kubernetes',
  files(
    'check.c',
    '../record/rules.c',
    '../record/request_queue.c',
    'kubernetes.c',
    'memo.c',
    '../record/cache.c',
    'name.c',
    '../record/history.c',
    'settings.c',
    '../record/view.c',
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
