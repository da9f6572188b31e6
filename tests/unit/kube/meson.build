# One test program a source file; a test links only what its room may use. Those with a server run tests/kube/apiserver.py. The test of the
# cache plays the watches and that of the watch plays the transfers: a function that the program defines itself is not taken from the library.
kube_test_server = static_library(
  'kube-test-server',
  '../../kube/server.c',
  c_args: ['-DAPI_SERVER="' + meson.project_source_root() / 'tests/kube/apiserver.py"'],
)
kube_test_rig = static_library(
  'kube-test-rig',
  'rig.c',
  'json.c',
  link_with: kube_test_server,
  dependencies: [kube_dep, cmocka_dep],
)
# These tests script the responses and need no server.
foreach path : [
  'pods/test_pods',
  'test_list',
]
  name = path.replace('test_', '').replace('/', '_')
  test(
    'unit-kube-' + name,
    executable('test_kube_' + name, path + '.c', 'played.c', 'json.c', dependencies: [kube_dep, cmocka_dep]),
    suite: 'unit',
    protocol: 'exitcode',
  )
endforeach
foreach path : [
  'auth/test_access',
  'auth/test_credential',
  'auth/test_exec',
  'auth/test_kubeconfig',
  'auth/test_yaml_value',
  'client/test_connections',
  'client/test_proxy',
  'client/test_resolve',
  'client/test_response',
  'client/test_transfer',
  'pods/test_cache',
  'pods/test_pod_list',
  'pods/test_selector',
  'pods/test_workload',
  'test_items',
  'test_lease',
  'test_pod',
  'test_tls',
  'test_watch',
]
  name = path.replace('test_', '').replace('/', '_')
  test(
    'unit-kube-' + name,
    executable('test_kube_' + name, path + '.c', link_with: kube_test_rig, dependencies: [kube_dep, cmocka_dep]),
    suite: 'unit',
    protocol: 'exitcode',
    timeout: 120,
  )
endforeach
