store_record_deps = [store_interface_dep, net_dep, base_dep, jansson_dep]
store_record_lib = static_library(
  'store_record',
  files(
    'cache.c',
    'candidates.c',
    'cas.c',
    'catch_up.c',
    'foreign_leases.c',
    'holdoff.c',
    'list.c',
    'record.c',
    'request_order.c',
  'request_queue.c',
    'retention.c',
    'rules.c',
    'view.c',
  ),
  include_directories: src_inc,
  dependencies: store_record_deps,
)
store_record_dep = declare_dependency(
  link_with: store_record_lib,
  include_directories: src_inc,
  dependencies: store_record_deps,
)
