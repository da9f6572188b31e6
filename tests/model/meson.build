# The reference model of the election rules, a store driver around it, and the checks of the lease table.
model_dep = declare_dependency(
  link_with: static_library(
    'model',
    files('lease_table_check.c', 'model_store.c', 'reference_model.c'),
    dependencies: [lease_table_dep, store_interface_dep, base_dep],
  ),
  include_directories: include_directories('.'),
  dependencies: [lease_table_dep, store_interface_dep, base_dep],
)
