# A separate library, so that the simulation links the election rules without any I/O.
lease_table_lib = static_library(
  'lease_table',
  files(
    'attachments.c',
    'history.c',
    'index.c',
    'lease_table.c',
    'list.c',
  ),
  dependencies: [core_dep, base_dep],
)
lease_table_dep = declare_dependency(link_with: lease_table_lib, dependencies: [core_dep, base_dep])
