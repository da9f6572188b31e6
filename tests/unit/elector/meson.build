foreach name : [
  'application', 'candidacy', 'deferral', 'elector', 'eligibility', 'health', 'holder', 'http_api',
  'lease_election', 'lease_election_backoff', 'lease_election_owner', 'lease_election_race', 'options',
]
  program = executable(
    'test_elector_' + name,
    ['test_' + name + '.c'] + (name in ['deferral', 'lease_election', 'lease_election_backoff', 'lease_election_owner'] ? ['scene.c'] : []) + (name == 'health' ? ['../http/dial.c'] : []),
    dependencies: [elector_dep, memstream_dep, cmocka_dep],
  )
  test('unit-elector-' + name, program, suite: 'unit', protocol: 'exitcode', timeout: 120)
  seeds = {'candidacy': '200', 'lease_election_race': '50'}
  if name in seeds and get_option('b_sanitize') == 'none'
    test('unit-elector-' + name + '-long', program, args: [seeds[name]], suite: 'long', timeout: 300)
  endif
endforeach
