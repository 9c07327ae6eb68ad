# Makes a unity build divide `target` between folders, so that an edit recompiles only its
# neighbors. A whole build takes longer that way.
function(repotxn_unity_by_folder target)
  set_target_properties(${target} PROPERTIES UNITY_BUILD_MODE GROUP)
  get_target_property(sources ${target} SOURCES)
  set(group first)
  set(size 0)
  foreach(source ${sources})
    cmake_path(GET source PARENT_PATH folder)
    cmake_path(GET folder FILENAME folder)
    math(EXPR size "${size} + 1")
    # Each unit parses the same headers again, so small folders share one.
    if(NOT folder STREQUAL previous AND size GREATER 30)
      set(group ${folder})
      set(size 0)
    endif()
    set(previous ${folder})
    set_source_files_properties(${source} PROPERTIES UNITY_GROUP ${group})
  endforeach()
endfunction()

# That pays in the build for everyday work, and in the largest library.
if(CMAKE_BUILD_TYPE STREQUAL "Debug" AND NOT REPOTXN_SANITIZE AND NOT REPOTXN_FUZZ)
  cmake_language(DEFER CALL repotxn_unity_by_folder repotxn_txn)
endif()
