foreach name : ['change', 'record', 'view']
  exe = executable('test_jobs_' + name, 'test_' + name + '.c', dependencies: [jobs_dep, cmocka_dep])
  test('unit-jobs-' + name, exe, suite: 'unit', protocol: 'exitcode')
endforeach
