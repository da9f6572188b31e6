store_embedded_lib = static_library(
  'store_embedded',
  files(
    'database.c',
    'embedded.c',
    'hop.c',
    'lane.c',
    'last.c',
    'list.c',
    'memo.c',
    'memories.c',
    'reader.c',
    'record.c',
    'settings.c',
    'startup.c',
    'tally.c',
    'syncer.c',
    'writer.c',
  ),
  include_directories: src_inc,
  dependencies: [store_interface_dep, net_dep, base_dep, lmdb_dep, xxhash_dep],
)
store_embedded_dep = declare_dependency(
  link_with: store_embedded_lib,
  include_directories: src_inc,
  dependencies: [store_interface_dep, net_dep, base_dep, lmdb_dep, xxhash_dep],
)
