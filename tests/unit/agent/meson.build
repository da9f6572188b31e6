agent_test_lib = static_library(
  'agent_test',
  ['fixture.c', '../config/support.c', '../metrics/support.c'],
  dependencies: [agent_dep, cmocka_dep],
)
foreach name : ['inventory', 'preset', 'required']
  exe = executable('test_agent_' + name, 'test_' + name + '.c', link_with: agent_test_lib, dependencies: [agent_dep, cmocka_dep])
  test('unit-agent-' + name, exe, suite: 'unit', protocol: 'exitcode')
endforeach
