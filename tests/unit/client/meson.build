foreach path : [
  'failover/test_failover',
  'failover/test_progress',
  'test_peers',
  'test_settings',
  'test_status',
  'test_shared_lease',
  'test_setting_names',
]
  name = path.replace('test_', '').replace('/', '_')
  sources = [path + '.c'] + (name == 'failover_failover' ? ['failover/histories.c'] : [])
  test(
    'unit-client-' + name,
    executable('test_client_' + name, sources, dependencies: [client_dep, cmocka_dep]),
    suite: 'unit',
    protocol: 'exitcode',
    timeout: 120,
  )
endforeach

# What the integration tests start: prints what happens to a node as lines.
executable('election_rig', '../../integration/election_rig.c', dependencies: [election_dep, threads_dep])

# Looks at what the library does to the process that it is in.
guest_sources = ['../../integration/election_guest.c']
if get_option('b_sanitize') == 'thread'
  guest_sources += '../../integration/tsan_close.c'
endif
executable('election_guest', guest_sources, dependencies: [election_dep, threads_dep])

# Its own malloc() is in the way of the sanitizers' one.
if get_option('b_sanitize') == 'none'
  executable('election_oom', '../../integration/election_oom.c', dependencies: [election_dep, threads_dep, cc.find_library('dl')])
endif
