math_dep = cc.find_library('m', required: false)
config_lib = static_library(
  'config',
  files(
    'check.c',
    'cpu_quota.c',
    'dotenv.c',
    'file.c',
    'flags.c',
    'load.c',
    'suggest.c',
    'option.c',
    'parse.c',
    'row.c',
    'show.c',
    'store_url.c',
    'value.c',
    'yaml_flat.c',
  ),
  include_directories: src_inc,
  dependencies: [base_dep, yaml_dep, math_dep],
)
config_dep = declare_dependency(
  link_with: config_lib,
  include_directories: src_inc,
  dependencies: [base_dep, yaml_dep, math_dep],
)
