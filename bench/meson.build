# Programs that measure; built when asked for: ninja -C build bench/base_bench bench/embedded_bench
executable('base_bench', 'micro/base_bench.c', dependencies: base_dep, build_by_default: false)
executable(
  'embedded_bench',
  'micro/embedded_bench.c',
  dependencies: [store_embedded_dep, core_dep, net_dep, base_dep],
  build_by_default: false,
)
# What bench/run.py --only live compares holders with.
executable('echo', 'echo.c')
# The load of bench/run.py --only redis.
executable('grpc_load', 'grpc_load.c', electctl_load, dependencies: [net_dep, ssl_dep, base_dep], include_directories: src_inc)
