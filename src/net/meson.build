net_lib = static_library(
  'net',
  files(
    'address.c',
    'connect.c',
    'dns.c',
    'listener.c',
    'loop.c',
    'output.c',
    'read_fairness.c',
    'socket.c',
    'stream.c',
    'tasks.c',
    'tls/handshake.c',
    'tls/context.c',
    'tls/identity.c',
    'tls/names.c',
    'tls/system_cas.c',
    'tls/tls.c',
  ),
  include_directories: src_inc,
  dependencies: [base_dep, uv_dep, ssl_dep, threads_dep],
)
net_dep = declare_dependency(
  link_with: net_lib,
  include_directories: src_inc,
  dependencies: [base_dep, uv_dep, ssl_dep, threads_dep],
)
