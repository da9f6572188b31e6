jobs_lib = static_library(
  'jobs',
  files('change.c', 'record.c', 'state.c', 'view.c'),
  include_directories: src_inc,
  dependencies: [base_dep, jansson_dep],
)
jobs_dep = declare_dependency(
  link_with: jobs_lib,
  include_directories: src_inc,
  dependencies: [base_dep, jansson_dep],
)
