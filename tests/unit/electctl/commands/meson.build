script_lib = static_library('electctl_script', 'script.c', dependencies: [electctl_dep, cmocka_dep])
foreach name : ['doctor', 'elect', 'jobs', 'queries', 'shards']
  exe = executable(
    'test_commands_' + name,
    'test_' + name + '.c',
    link_whole: script_lib,
    link_args: ['-Wl,--wrap=isatty'] + (name == 'jobs' ? ['-Wl,--wrap=clock_system,--wrap=poll'] : []),
    dependencies: [electctl_dep, cmocka_dep],
  )
  test('unit-electctl-commands-' + name, exe, suite: 'unit', protocol: 'exitcode')
endforeach
