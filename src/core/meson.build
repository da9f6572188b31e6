core_lib = static_library(
  'core',
  files(
    'checkpoint_page.c',
    'checkpoint_text.c',
    'checkpoints.c',
    'election_map.c',
    'event.c',
    'heartbeats.c',
    'history.c',
    'lease.c',
    'names.c',
    'options.c',
    'peer_message.c',
    'request.c',
    'shards/name.c',
    'shards/plan.c',
    'shards/vacancy.c',
    'window.c',
    'write_order.c',
  ),
  include_directories: src_inc,
  dependencies: [base_dep],
)
core_dep = declare_dependency(
  link_with: core_lib,
  include_directories: src_inc,
  dependencies: [base_dep],
)
