scheduler_deps = [store_dep, net_dep, core_dep, base_dep]
scheduler_lib = static_library(
  'scheduler',
  files(
    'deference.c',
    'departure.c',
    'next_action.c',
    'peers.c',
    'queue.c',
    'quiet.c',
    'remote.c',
    'scheduler.c',
    'succession.c',
    'wait_queue.c',
    'waiter.c',
    'withdrawal.c',
  ),
  include_directories: src_inc,
  dependencies: scheduler_deps,
)
scheduler_dep = declare_dependency(link_with: scheduler_lib, include_directories: src_inc, dependencies: scheduler_deps)
