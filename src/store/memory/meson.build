store_memory_lib = static_library(
  'store_memory',
  files(
    'ledger.c',
    'memory.c',
  ),
  include_directories: src_inc,
  dependencies: [store_interface_dep, base_dep],
)
store_memory_dep = declare_dependency(
  link_with: store_memory_lib,
  include_directories: src_inc,
  dependencies: [store_interface_dep, base_dep],
)
