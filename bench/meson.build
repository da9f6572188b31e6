# Load generators for the benchmarks.
load_generators = []
foreach name : ['grpc_load', 'renew_load', 'write_load']
  load_generators += executable(name, name + '.c', electctl_load, dependencies: [net_dep, ssl_dep, base_dep], include_directories: src_inc)
endforeach
