# One test program a source file; a test links only what its room may use.
foreach name : ['elections', 'family', 'groups', 'kinds', 'metrics', 'process', 'render']
  exe = executable(
    'test_metrics_' + name,
    ['test_' + name + '.c', 'support.c'],
    include_directories: src_inc,
    dependencies: [metrics_dep, cmocka_dep],
  )
  test('unit-metrics-' + name, exe, suite: 'unit', protocol: 'exitcode')
endforeach
