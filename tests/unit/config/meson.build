# One test program a source file; a test links only what its room may use.
foreach name : ['check', 'cpu_quota', 'dotenv', 'file', 'flags', 'load', 'option', 'row', 'show', 'store_url', 'suggest', 'value', 'yaml_flat']
  exe = executable(
    'test_config_' + name,
    ['test_' + name + '.c', 'support.c'],
    include_directories: src_inc,
    dependencies: [config_dep, cmocka_dep],
  )
  test('unit-config-' + name, exe, suite: 'unit', protocol: 'exitcode')
endforeach
