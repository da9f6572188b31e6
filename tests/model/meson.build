# The reference model of the election rules, and a store driver around it for tests that run without event loops.
model_dep = declare_dependency(
  link_with: static_library(
    'model',
    files('model_store.c', 'reference_model.c'),
    dependencies: [store_interface_dep, base_dep],
  ),
  include_directories: include_directories('.'),
  dependencies: [store_interface_dep, base_dep],
)
