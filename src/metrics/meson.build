metrics_lib = static_library(
  'metrics',
  files(
    'elections.c',
    'family.c',
    'groups.c',
    'jobs.c',
    'kinds.c',
    'metrics.c',
    'process.c',
    'render.c',
  ),
  include_directories: src_inc,
  dependencies: [jobs_dep, core_dep, base_dep, math_dep],
)
metrics_dep = declare_dependency(
  link_with: metrics_lib,
  include_directories: src_inc,
  dependencies: [jobs_dep, core_dep, base_dep, math_dep],
)
