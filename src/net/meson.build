net_lib = static_library(
  'net',
  files(
    'address.c',
    'connect.c',
    'read_fairness.c',
    'identity.c',
    'listener.c',
    'lookup.c',
    'loop.c',
    'output.c',
    'plain.c',
    'stream.c',
    'tasks.c',
    'tls.c',
    'tls_context.c',
    'tls_diagnose.c',
    'tls_entry.c',
    'tls_names.c',
  ),
  include_directories: src_inc,
  dependencies: [base_dep, uv_dep, ssl_dep, threads_dep],
)
net_dep = declare_dependency(
  link_with: net_lib,
  include_directories: src_inc,
  dependencies: [base_dep, uv_dep, ssl_dep, threads_dep],
)
