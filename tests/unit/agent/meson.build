agent_test_lib = static_library(
  'agent_test',
  ['fixture.c', '../config/support.c', '../metrics/support.c'],
  dependencies: [agent_dep, cmocka_dep],
)
foreach name, link_args : {
  'exit_watch': [],
  'inventory': [],
  'overload_log': [],
  'preset': [],
  'required': [],
  'systemd': '-Wl,--wrap=notify_send,--wrap=api_store_ready,--wrap=store_status,--wrap=worker_start_accepting',
  'warnings': '-Wl,--wrap=listener_host,--wrap=listener_is_local',
}
  exe = executable(
    'test_agent_' + name,
    'test_' + name + '.c',
    link_with: agent_test_lib,
    link_args: link_args,
    dependencies: [agent_dep, cmocka_dep],
  )
  test('unit-agent-' + name, exe, suite: 'unit', protocol: 'exitcode')
endforeach
