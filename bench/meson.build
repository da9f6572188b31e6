# Load generators for the benchmarks.
foreach name : ['grpc_load', 'renew_load']
  executable(name, name + '.c', electctl_load, dependencies: [net_dep, ssl_dep, base_dep], include_directories: src_inc)
endforeach
