# Streams within the program, for the tests of all rooms that have connections.
memstream_dep = declare_dependency(
  link_with: static_library('memstream', 'memstream.c', dependencies: net_dep),
  include_directories: include_directories('.'),
  dependencies: net_dep,
)
# One test program a source file; a test links only what its room may use.
net_test_support = static_library(
  'net-test-support',
  'support.c',
  dependencies: [memstream_dep, cmocka_dep],
)
foreach name : ['connect', 'read_fairness', 'listener', 'lookup', 'loop', 'memstream', 'output', 'plain', 'stream', 'tls', 'tls_context']
  test(
    'unit-net-' + name,
    executable(
      'test-net-' + name,
      'test_' + name + '.c',
      link_with: net_test_support,
      dependencies: [memstream_dep, cmocka_dep],
    ),
    suite: 'unit',
    protocol: 'exitcode',
  )
endforeach
test(
  'unit-net-system_sources',
  executable(
    'test-net-system_sources',
    'test_system_sources.c',
    link_args: ['-Wl,--wrap=clock_gettime', '-Wl,--wrap=getrandom'],
    dependencies: [net_dep, cmocka_dep],
  ),
  suite: 'unit',
  protocol: 'exitcode',
)
