# Precompiled third-party headers. Only unity builds use them, so that the `debug` and `clang`
# presets still report a missing #include. CMAKE_DISABLE_PRECOMPILE_HEADERS=ON turns them off.
# A subproject has too few units to gain from them, and they can fail under its parent's flags and tools.

set(repotxn_common_headers
  <algorithm> <atomic> <filesystem> <fstream> <functional> <map> <memory> <optional> <set> <string>
  <thread> <vector> <absl/container/flat_hash_map.h> <absl/container/flat_hash_set.h>
  <absl/status/statusor.h> <absl/strings/str_cat.h> <absl/strings/str_format.h>
  <absl/strings/str_split.h> <absl/synchronization/mutex.h> <absl/time/time.h>)

# Sets the options that the producer and the users of a precompiled header must share.
function(repotxn_pch_options target)
  # CMake would compile programs with -fPIE and libraries with -fPIC.
  set_target_properties(${target} PROPERTIES POSITION_INDEPENDENT_CODE OFF)
  target_compile_options(${target} PRIVATE -fPIC -pthread)
  # ccache needs these settings to cache a compilation that involves a precompiled header.
  if(CMAKE_CXX_COMPILER_ID STREQUAL "Clang")
    target_compile_options(${target} PRIVATE "SHELL:-Xclang -fno-pch-timestamp")
  endif()
  if(CMAKE_CXX_COMPILER_LAUNCHER MATCHES "ccache$")
    set_target_properties(${target} PROPERTIES CXX_COMPILER_LAUNCHER
      "env;CCACHE_SLOPPINESS=pch_defines,time_macros;${CMAKE_CXX_COMPILER_LAUNCHER}")
  endif()
endfunction()

# repotxn_add_pch(name [headers...]) precompiles the common headers and the given ones.
function(repotxn_add_pch name)
  if(NOT CMAKE_UNITY_BUILD OR CMAKE_DISABLE_PRECOMPILE_HEADERS OR NOT PROJECT_IS_TOP_LEVEL)
    return()
  endif()
  file(CONFIGURE OUTPUT ${name}.cc CONTENT "")
  add_library(${name} OBJECT EXCLUDE_FROM_ALL ${CMAKE_CURRENT_BINARY_DIR}/${name}.cc)
  target_link_libraries(${name} PRIVATE repotxn_flags absl::statusor)
  target_precompile_headers(${name} PRIVATE ${repotxn_common_headers} ${ARGN})
  repotxn_pch_options(${name})
endfunction()

# repotxn_use_pch(target name). The target must have the optimization level of the header.
function(repotxn_use_pch target name)
  if(TARGET ${name})
    target_precompile_headers(${target} REUSE_FROM ${name})
    repotxn_pch_options(${target})
  endif()
endfunction()
