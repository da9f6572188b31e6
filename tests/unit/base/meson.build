# One test program a source file; a test links only what its room may use.
foreach name : [
  'arena',
  'buf',
  'clock',
  'error',
  'fd',
  'file',
  'flight',
  'hlc',
  'list',
  'log',
  'map',
  'mem',
  'notify',
  'pool',
  'queue',
  'random',
  'secret',
  'slab',
  'sm',
  'str',
  'transport',
  'tree',
  'wheel',
]
  test(
    'unit-base-' + name,
    executable('test_base_' + name, ['test_' + name + '.c', 'helpers.c'], dependencies: [base_dep, cmocka_dep]),
    suite: 'unit',
    protocol: 'exitcode',
    timeout: 60,
  )
endforeach
