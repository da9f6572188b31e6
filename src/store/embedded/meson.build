subdir('table')
store_embedded_lib = static_library(
  'store_embedded',
  files(
    'database.c',
    'embedded.c',
    'forward.c',
    'handed_terms.c',
    'journal.c',
    'kind_counts.c',
    'last_token.c',
    'list.c',
    'reader.c',
    'record.c',
    'standby_state.c',
    'startup.c',
    'syncer.c',
    'worker.c',
    'writer.c',
  ),
  include_directories: src_inc,
  dependencies: [lease_table_dep, store_interface_dep, net_dep, base_dep, lmdb_dep, xxhash_dep],
)
store_embedded_dep = declare_dependency(
  link_with: store_embedded_lib,
  include_directories: src_inc,
  dependencies: [lease_table_dep, store_interface_dep, net_dep, base_dep, lmdb_dep, xxhash_dep],
)
store_memory_dep = store_embedded_dep
