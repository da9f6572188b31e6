# The command line. All but main is a library, so that its parts have unit tests; the program itself is declared in the top meson.build.
# libelection is inside it, so that the program can be copied into an image by itself.
electctl_deps = [client_dep, ssl_dep, store_redis_dep, remote_dep, http_dep, net_dep, config_dep, core_dep, base_dep, jansson_dep]
electctl_load = files('bench/histogram.c', 'bench/load.c', 'bench/load_grpc.c', 'bench/load_http.c') # also in bench/
electctl_lib = static_library(
  'electctl',
  electctl_load,
  files(
    'bench/bench.c',
    'bench/candidate.c',
    'bench/safety_check.c',
    'bench/simulate.c',
    'command.c',
    'completion.c',
    'control.c',
    'direct.c',
    'doctor/agent.c',
    'doctor/doctor.c',
    'doctor/metrics_parser.c',
    'elect.c',
    'elect_info.c',
    'help.c',
    'option.c',
    'output.c',
    'request.c',
    'run/deadlines.c',
    'run/frontend.c',
    'run/health.c',
    'run/leadership.c',
    'run/once_per.c',
    'run/process_tree.c',
    'run/run.c',
    'run/spawn.c',
    'run/supervisor.c',
    'run/wait.c',
    'schema.c',
    'target.c',
    'watch.c',
  ),
  include_directories: [src_inc, include_directories('../../include')],
  dependencies: electctl_deps,
)
electctl_dep = declare_dependency(
  link_with: electctl_lib,
  include_directories: src_inc,
  dependencies: electctl_deps,
)
