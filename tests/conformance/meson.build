# One suite, every store. The names of the tests are read from the rows in rows.c.

# Loaded into the redis-servers of a row, which are not sanitized.
server_clock = shared_library(
  'server_clock',
  'server_clock.c',
  name_prefix: '',
  native: meson.is_cross_build(), # the servers are not emulated
  c_args: ['-D_GNU_SOURCE', '-DNO_COVERAGE', '-Wno-unused-parameter'], # project arguments do not apply to a native target
  override_options: ['b_sanitize=none', 'b_coverage=false', 'b_lundef=true'],
)
shared_library(
  'slow_recv',
  'slow_recv.c',
  name_prefix: '',
  c_args: '-U_FORTIFY_SOURCE',
  override_options: ['b_sanitize=none', 'b_coverage=false', 'b_lundef=true'],
)
conformance_exe = executable(
  'conformance',
  'apiserver.c',
  'bench.c',
  'database.c',
  'main.c',
  'rows.c',
  'servers.c',
  'test_attachments.c',
  'test_campaign.c',
  'test_events.c',
  'test_extend.c',
  'test_handover.c',
  'test_lanes.c',
  'test_limits.c',
  'test_options.c',
  'test_reads.c',
  'test_resign.c',
  'test_restart.c',
  'test_servers.c',
  'test_waits.c',
  include_directories: src_inc,
  c_args: [
    '-DHARNESS_PARENT="@0@"'.format(meson.project_source_root() / 'tests/integration'),
    '-DSERVER_CLOCK_LIBRARY="@0@"'.format(server_clock.full_path()),
  ],
  link_depends: server_clock,
  link_with: kube_test_server,
  dependencies: [store_dep, model_dep, net_dep, core_dep, base_dep, hiredis_dep, cmocka_dep],
)
# `make test` runs each store once, and the Redis quorum. The other rows are further configurations of the same stores.
quick_rows = ['model', 'memory', 'embedded-3-lanes', 'kubernetes-3-lanes', 'postgres', 'redis-1-node', 'redis-3-lanes']
foreach part : import('fs').read('rows.c').split('{.name = "')
  row = part.split('"')[0]
  if not row.contains('/*') # before the first row
    suites = ['conformance'] + (row in quick_rows ? [] : ['thorough'])
    test('conformance-' + row, conformance_exe, args: [row], suite: suites, timeout: 300, priority: 1)
  endif
endforeach

# The Lua scripts beside the quorum simulation's model of a node. A failing seed prints how to run it again.
redis_scripts_exe = executable(
  'redis-scripts',
  'scripts/compare.c',
  'scripts/connection.c',
  'scripts/events.c',
  'scripts/generate.c',
  'scripts/main.c',
  'servers.c',
  c_args: '-DSERVER_CLOCK_LIBRARY="@0@"'.format(server_clock.full_path()),
  link_depends: server_clock,
  dependencies: [qsim_dep, store_redis_dep],
)
test('conformance-redis-scripts', redis_scripts_exe, args: ['--seeds', '150'], suite: 'conformance', timeout: 300)
if not sanitized
  test('conformance-redis-scripts-mutations', redis_scripts_exe, args: ['--mutations', '--seeds', '150'], suite: 'scripts', timeout: 300)
  test('conformance-redis-scripts-long', redis_scripts_exe, args: ['--from', '10000', '--seeds', '500'], suite: 'scripts', timeout: 900)
endif
