# The registry of stores, which links the library of every store in stores.def. The root meson.build has already
# defined the libraries that libelection also links.
store_deps = [store_interface_dep]
foreach row : import('fs').read('stores.def').split('\nSTORE(')
  name = row.split(')')[0]
  if not name.contains('/*') # before the first row
    if not is_variable('store_' + name + '_dep')
      subdir(name)
    endif
    store_deps += get_variable('store_' + name + '_dep')
  endif
endforeach
store_lib = static_library(
  'store',
  'registry.c',
  include_directories: src_inc,
  dependencies: [core_dep, base_dep],
)
store_dep = declare_dependency(link_with: store_lib, include_directories: src_inc, dependencies: store_deps)
