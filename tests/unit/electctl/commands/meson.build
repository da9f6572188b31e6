script_lib = static_library('electctl_script', 'script.c', dependencies: [electctl_dep, cmocka_dep])
foreach name, link_args : {
  'doctor': [],
  'elect': [],
  'jobs': '-Wl,--wrap=clock_system,--wrap=poll',
  'queries': [],
  'shards': [],
  'store': '-Wl,--wrap=clock_system,--wrap=drivers_open,--wrap=postgres_examine,--wrap=postgres_has_other_store',
}
  exe = executable(
    'test_commands_' + name,
    'test_' + name + '.c',
    link_whole: script_lib,
    link_args: ['-Wl,--wrap=isatty', link_args],
    dependencies: [electctl_dep, cmocka_dep],
  )
  test('unit-electctl-commands-' + name, exe, suite: 'unit', protocol: 'exitcode')
endforeach
