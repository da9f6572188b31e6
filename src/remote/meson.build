remote_deps = [http_client_dep, net_dep, core_dep, base_dep, jansson_dep]
remote_lib = static_library(
  'remote',
  files('answer.c', 'encode.c', 'remote.c'),
  include_directories: src_inc,
  dependencies: remote_deps,
)
remote_dep = declare_dependency(link_with: remote_lib, include_directories: src_inc, dependencies: remote_deps)
